#!/bin/sh
# Usage: run.sh BUILD ENGINES [SCENARIO...]
#
# Runs the Kubernetes scenarios (storage, kubeadm and migration) once for each storage engine.
# KUBE_BIN names a directory with kube-apiserver, kube-controller-manager, kubeadm and kubectl. If
# it is not set, micromamba installs conda-forge's build of these programs below build/.
set -eu
here=$(dirname "$0")
METASTORE_BUILD=$(realpath "$1")
engines=$2
shift 2
[ $# -gt 0 ] || set -- storage kubeadm migration

if [ -z "${KUBE_BIN:-}" ]; then
    version=${KUBE_VERSION:-1.34}
    prefix=$PWD/build/kubernetes-$version
    KUBE_BIN=$prefix/bin
    if [ ! -x "$KUBE_BIN/kubectl" ]; then
        if ! command -v micromamba >/dev/null; then
            echo "test-kubernetes: install micromamba, or set KUBE_BIN to a directory with" \
                "kube-apiserver, kube-controller-manager, kubeadm and kubectl" >&2
            exit 1
        fi
        micromamba create --yes --prefix "$prefix" --override-channels --channel conda-forge \
            "kubernetes-server=$version" "kubernetes-client=$version"
    fi
fi
export KUBE_BIN

# A private network namespace lets the scenarios use the standard ports and create hosts.
isolate="unshare --net"
[ "$(id -u)" -eq 0 ] || isolate="unshare --map-root-user --net"

status=0
for engine in $engines; do
    for scenario in "$@"; do
        echo "== $scenario, $engine engine"
        $isolate python3 -B "$here/$scenario.py" "$METASTORE_BUILD" "$engine" || status=1
    done
done
exit $status
