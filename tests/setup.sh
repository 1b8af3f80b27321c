#!/usr/bin/env bash
# What people do first, with the files that they do it with: setup.sh BUILD
#  - an installation on top of another one leaves the operator's configuration alone
#  - a node that listens to a name is reached at all its addresses
#  - a member whose name means loopback to itself says so
#  - a local cluster does not take somebody else's node for one of its own
set -euo pipefail
build=$(realpath "$1")
dir=$(mktemp -d)
trap 'rm -rf "$dir"' EXIT
fail() {
    echo "setup: $*" >&2
    exit 1
}

install() { ${MAKE:-make} --silent --no-print-directory BUILD="$build" DESTDIR="$dir/root" install; }
ini=$dir/root/etc/metastore/metastore.ini
install
cmp deploy/metastore.ini "$ini" || fail "the first installation brings the sample"
echo "id = 3" >"$ini"
install
[ "$(cat "$ini")" = "id = 3" ] || fail "the second installation has overwritten $ini"

# The cluster's ports are fixed, so it gets a network of its own; and /etc/hosts is as on most machines.
unshare -nm true 2>/dev/null || {
    echo "SKIP: needs root and network namespaces"
    exit 0
}
export build dir
unshare -nm bash -euo pipefail <<'ALONE'
    ip link set lo up
    printf '%s\n' '::1 localhost' '127.0.0.1 localhost' '127.0.1.1 thishost' >"$dir/hosts"
    mount --bind "$dir/hosts" /etc/hosts
    (umask 077; printf %064d 7 >"$dir/key")
    "$build/metastore" --listen localhost --cluster http://thishost:9021 --cluster-key-file "$dir/key" \
        --data-dir "$dir/other" --memory-dir "$dir" 2>"$dir/other.log" &
    other=$!
    trap 'kill $other; wait $other' EXIT
    until curl -fs -o "$dir/ready" http://127.0.0.1:9121/readyz; do
        kill -0 $other
        sleep 0.05
    done
    [ ! -s /proc/net/if_inet6 ] || curl -fsS -o "$dir/ready" 'http://[::1]:9121/readyz'
    grep -q "other machines cannot reach this member" "$dir/other.log"
    if METASTORE=$build/metastore deploy/local-cluster.sh start 1 --data-dir "$dir/a cluster" \
        -- --memory-dir "$dir" >"$dir/said" 2>&1; then
        echo "setup: the port of node 1 is in use, and yet it is said to run" >&2
        exit 1
    fi
    grep -q "port 9121: Address already in use" "$dir/said" || { cat "$dir/said" >&2; exit 1; }
ALONE
