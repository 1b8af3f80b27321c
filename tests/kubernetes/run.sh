#!/bin/sh
# Usage: run.sh BUILD ENGINES [SCENARIO...]
#
# Runs the Kubernetes scenarios (storage, members, incidents, objects, tenants, kubeadm, migration,
# takeover) on each engine.
# KUBE_BIN names a directory with kube-apiserver, kube-controller-manager, kubeadm and kubectl. If
# it is not set, micromamba installs conda-forge's build of these programs below build/.
# ETCD names the etcd that the scenario takeover replaces.
set -eu
here=$(dirname "$0")
METASTORE_BUILD=$(realpath "$1")
engines=$2
shift 2
[ $# -gt 0 ] || set -- storage members incidents objects tenants kubeadm migration takeover

KUBE_BIN=$("$here/programs.sh")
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
