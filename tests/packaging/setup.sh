#!/usr/bin/env bash
# Tests the installation and first-start scenarios. Usage: setup.sh BUILD
#  - Reinstalling does not overwrite the operator's configuration.
#  - A node that listens on a host name accepts connections on all of that name's addresses.
#  - A member logs a warning if its own peer host name resolves to a loopback address.
#  - local-cluster.sh does not mistake an unrelated server on the same port for its own node.
set -euo pipefail
build=$(realpath "$1")
dir=$(mktemp -d)
trap 'rm -rf "$dir"' EXIT
fail() {
    echo "setup: $*" >&2
    exit 1
}

install() { ${MAKE:-make} --silent --no-print-directory BUILD="$build" DESTDIR="$dir/root" PREFIX=/usr install; }
ini=$dir/root/etc/metastore/metastore.ini
install
cmp deploy/metastore.ini "$ini" || fail "the first installation did not install the sample configuration"
tests/docs/docs.py links "$dir/root/usr/share/doc/metastore"
echo "id = 3" >"$ini"
install
[ "$(cat "$ini")" = "id = 3" ] || fail "the second installation overwrote $ini"

# The local cluster uses fixed ports, so the remaining tests run in their own network namespace.
# They also get an /etc/hosts like Debian's default.
unshare -nm true 2>/dev/null || {
    echo "SKIP: needs root and network namespaces"
    exit 0
}
export build dir
unshare -nm bash -euo pipefail <<'NAMESPACE'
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
        -- --memory-dir "$dir" >"$dir/output" 2>&1; then
        echo "setup: local-cluster.sh reported success although the port of node 1 is in use" >&2
        exit 1
    fi
    grep -q "port 9121: Address already in use" "$dir/output" || { cat "$dir/output" >&2; exit 1; }
NAMESPACE
