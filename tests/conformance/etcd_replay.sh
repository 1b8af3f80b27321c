#!/usr/bin/env bash
# Usage: etcd_replay.sh BUILD
#
# Replays recorded etcd v3 requests and compares the responses with etcd's. Each group of requests
# runs against a new node, once for each storage engine. The file known-differences lists the
# requests whose responses differ on purpose. Any other difference is a failure, and so is a listed
# difference that no longer occurs.
set -u
build=$1
here=$(dirname "$0")
replayer=$here/replay.py
known=$here/../data/etcd/known-differences
ports=$here/free_ports.py
engines="memory $([ "${ROCKSDB:-1}" = 1 ] && echo rocksdb)"
groups="watch kv txn lease compaction maintenance cluster malformed probe lock-election auth"
work=$(mktemp -d) || exit 2
trap 'kill $(jobs -p) 2>/dev/null; wait; rm -rf "$work"' EXIT

# Replays one group on one engine. Writes the names of the requests that differ to a file.
replay() (
    storage=$1 group=$2 here=$work/$1-$2
    mkdir "$here"
    read -r port peer < <("$ports" 2)
    # The recorded etcd allowed all origins, which metastore does not do by default.
    "$build/metastore" --data-dir "$here/data" --memory-dir "$here" --port "$port" --storage "$storage" \
        --watch-progress-notify-interval 1s --cors '*' --request-timeout 20s --liveness-deadline 20s \
        --cluster "http://127.0.0.1:$peer" 2>"$here/log" &
    node=$!
    trap 'kill "$node" 2>/dev/null; wait "$node"' EXIT
    for _ in $(seq 600); do
        curl -sf "http://127.0.0.1:$port/readyz" >/dev/null && break
        kill -0 "$node" 2>/dev/null || break
        sleep 0.1
    done
    python3 "$replayer" --url "http://127.0.0.1:$port" --group "$group" >"$here/out" 2>&1
    grep -q ' passed, ' "$here/out" || { echo "$group/did-not-run"; cat "$here/log" "$here/out" >&2; }
    sed -n 's/^FAIL \([^ ]*\) .*/\1/p' "$here/out"
) >"$work/$1-$2.differ"

# The watch group waits for longer than all other groups take one after another.
for storage in $engines; do
    replay "$storage" watch &
    for group in ${groups#watch }; do
        replay "$storage" "$group"
    done &
done
wait

status=0
for storage in $engines; do
    for group in $groups; do
        grep "^$group/" "$known" | sort >"$work/expected"
        if ! diff "$work/expected" <(sort "$work/$storage-$group.differ") >"$work/diff"; then
            status=1
            echo "FAIL $storage $group: > marks a new difference, < a known difference that no longer occurs"
            grep '^[<>]' "$work/diff"
            head -n 12 "$work/$storage-$group/out" | cut -c 1-300
            tail -n 5 "$work/$storage-$group/log"
        fi
    done
done
[ $status -eq 0 ] && echo "all responses match etcd, except $(wc -l <"$known") known differences"
exit $status
