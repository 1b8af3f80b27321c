#!/bin/sh
# Usage: guides.sh BUILD ETCD_DIR [PAGE...]
#
# Runs the commands of the takeover pages (systemd, kubeadm) against the etcd in ETCD_DIR.
set -eu
here=$(realpath "$(dirname "$0")")
build=$(realpath "$1")
ETCD_DIR=$(realpath "$2")
shift 2
[ $# -gt 0 ] || set -- systemd kubeadm

groups=$(findmnt -n -f -t cgroup2 -o TARGET || true)
if ! unshare --mount true 2>/dev/null || [ ! -x /lib/systemd/systemd ] || [ ! -w "$groups" ]; then
    echo "SKIP: the takeover pages need root, systemd and cgroup2"
    exit 0
fi
KUBE_BIN=$("$here/../kubernetes/programs.sh")
CGROUP=$groups$(sed -n 's/^0:://p' /proc/self/cgroup)/takeover-test-$$
export KUBE_BIN CGROUP ETCD_DIR PYTHONPATH="$here/../kubernetes"
mkdir "$CGROUP"
trap 'find "$CGROUP" -depth -type d -delete' EXIT

for page in "$@"; do
    echo "== deploy/docs/takeover-$page.md"
    # The namespaces ensure that no process, mount or network interface outlives the test.
    # The page chooses the storage engine.
    unshare --net --mount --pid --kill-child --mount-proc python3 -B "$here/guides.py" "$build" "" "$page"
done
