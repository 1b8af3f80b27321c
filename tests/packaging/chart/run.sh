#!/bin/sh
# Usage: run.sh BUILD ENGINES [SCENARIO...]
#
# Tests the Helm chart and the Compose file with the image in BUILD/dist. The scenarios are values,
# plain, converge, interrupted, secure, s3, subchart and compose. secure uses the last of ENGINES,
# the others the first. converge builds the previous release, unless OLD names its program.
# KUBE_BIN names a directory with helm, docker-compose, kubectl, kube-apiserver, kube-scheduler and
# kube-controller-manager. If it is not set, micromamba installs these programs below build/.
set -eu
here=$(realpath "$(dirname "$0")")
build=$(realpath "$1")
engines=${2% }
shift 2
[ $# -gt 0 ] || set -- values plain converge interrupted secure s3 subchart compose

if [ "$(id -u)" -ne 0 ]; then
    echo "SKIP: test-chart needs root, because it runs containers under several user ids"
    exit 0
fi
KUBE_BIN=$("$here/../../kubernetes/programs.sh" kubernetes-helm docker-compose)
export KUBE_BIN MINIO OLD DIST="$build/dist" PYTHONPATH="$here/../../kubernetes:$here/../dist"

status=0
for scenario in "$@"; do
    engine=${engines%% *}
    [ "$scenario" != secure ] || engine=${engines##* }
    [ "$scenario" != s3 ] || MINIO=$("$here/../../backup/server.sh" minio)
    [ "$scenario" != converge ] || OLD=$(realpath "${OLD:-$("$here/../../support/previous-release.sh" "$build")}")
    echo "== $scenario, $engine engine"
    # The namespaces ensure that no process, mount or network interface outlives the scenario.
    unshare --net --mount --pid --kill-child --mount-proc \
        python3 -B "$here/$scenario.py" "$build" "$engine" || status=1
done
exit $status
