#!/usr/bin/env bash
# Runs a client against etcd and against metastore, and compares its output.
# Usage: compare_with_etcd.sh BUILD CLIENT
#
# CLIENT receives the server's port as its argument. It must omit values that legitimately differ,
# such as member IDs. It exits with status 77 if it cannot run on this machine.
set -u
build=$1
client=$2
here=$(dirname "$0")
command -v etcd >/dev/null || { echo "FAIL: etcd is not on the PATH; run this through make"; exit 1; }
work=$(mktemp -d) || exit 2
trap 'kill $(jobs -p) 2>/dev/null; wait; rm -rf "$work"' EXIT

# Waits until the server on the given port is healthy, then runs the client against it.
run_client() {
    for _ in $(seq 600); do
        curl -sf "http://127.0.0.1:$1/health" >/dev/null && break
        sleep 0.1
    done
    "$client" "$1" 2>&1
}

read -r port peer etcd_port etcd_peer < <("$here/free_ports.py" 4)
"$build/metastore" --data-dir "$work/data" --memory-dir "$work" --port "$port" \
    --cluster "http://127.0.0.1:$peer" 2>"$work/log" &
etcd --data-dir "$work/etcd" --listen-client-urls "http://127.0.0.1:$etcd_port" \
    --advertise-client-urls "http://127.0.0.1:$etcd_port" --listen-peer-urls "http://127.0.0.1:$etcd_peer" \
    --initial-advertise-peer-urls "http://127.0.0.1:$etcd_peer" \
    --initial-cluster "default=http://127.0.0.1:$etcd_peer" >"$work/etcd.log" 2>&1 &
run_client "$etcd_port" >"$work/expected" &
expected=$!
run_client "$port" >"$work/got"
status=$?
wait $expected
if [ $status -eq 77 ]; then
    cat "$work/got"
    exit 77
elif [ $status -ne 0 ]; then
    tail -n 20 "$work/got" "$work/log"
    echo "FAIL: $client exited with status $status"
    exit 1
elif ! diff -U3 "$work/expected" "$work/got"; then
    tail -n 20 "$work/log"
    echo "FAIL: the client's output differs (-: etcd, +: metastore)"
    exit 1
else
    echo "$(wc -l <"$work/got") lines of $(basename "$client") output match etcd"
fi
