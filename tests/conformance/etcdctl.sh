#!/usr/bin/env bash
# Runs a series of etcdctl commands, and prints their output and exit status. Usage: etcdctl.sh PORT
#
# This is a client for compare_with_etcd.sh. It omits make-mirror (needs two servers), snapshot (the
# sizes and hashes differ), users and roles, and the benchmarks `check perf` and `check datascale`.
set -u -o pipefail
command -v etcdctl >/dev/null || { echo "FAIL: etcdctl is not on the PATH"; exit 1; }
export ETCDCTL_API=3 ETCDCTL_ENDPOINTS=127.0.0.1:$1

# Prints the first COUNT lines of a command that never exits, then kills it.
# Usage: first COUNT COMMAND...
first() {
    local from
    exec {from}< <(exec "${@:2}")
    timeout 30 head -n "$1" <&"$from"
    kill $! && cat <&"$from" >/dev/null
    exec {from}<&-
}

commands() {
    cat <<'END'
etcdctl put a 1
etcdctl put a 2 --prev-kv
etcdctl put b <<<"from standard input"
etcdctl put sub/1 ""
etcdctl put sub/2 y
etcdctl put a --ignore-value
etcdctl put none --ignore-value
etcdctl put a 3 --ignore-lease
etcdctl put a 3 --lease=123
etcdctl put "" 1
etcdctl get a -w json
etcdctl get a --rev=2
etcdctl get a --rev=99
etcdctl get a c --consistency=s
etcdctl get none -w json
etcdctl get "" --prefix --keys-only
etcdctl get b --from-key --hex
etcdctl get sub/ --prefix --limit=1 -w json
etcdctl get "" --prefix --order=DESCEND --sort-by=MODIFY
etcdctl get "" --prefix --order=ASCEND --sort-by=VALUE --limit=2 --print-value-only
etcdctl txn <<<$'mod("a") > "0"\nvalue("b") = "no"\n\nput a 4\n\nget a\nget sub/ --prefix\n'
etcdctl txn <<<$'create("new") = "0"\nversion("a") != "1"\n\nput new 1\nget new\ndel sub/1 --prev-kv\n\nget a\n'
etcdctl txn -w json <<<$'value("a") < "z"\n\ndel none\nput new 2 --prev-kv\n\n\n'
etcdctl txn <<<$'\nput x 1\nput x 2\n\n\n'
etcdctl del none
etcdctl del new --prev-kv
etcdctl del b c
etcdctl del sub/ --prefix
etcdctl del ""
first 9 etcdctl watch a --rev=1
first 8 etcdctl watch a --rev=2 --prev-kv
first 12 etcdctl watch sub/ --prefix --rev=1
first 9 etcdctl watch a c --rev=1 --hex
first 1 etcdctl watch b --rev=1 -w json
first 3 env ETCDCTL_WATCH_KEY=b ETCDCTL_WATCH_RANGE_END=c etcdctl watch --rev=1
first 8 etcdctl watch b --rev=1 -- sh -c 'echo $ETCD_WATCH_EVENT_TYPE $ETCD_WATCH_KEY'
etcdctl watch c a
etcdctl compaction 5
etcdctl compaction 5
etcdctl watch a --rev=2
etcdctl compaction 7 --physical
etcdctl compaction 999
etcdctl get a --rev=3
etcdctl get a --rev=7

etcdctl lease grant 0
etcdctl lease grant 9999999999
etcdctl lease revoke 123
etcdctl lease timetolive 123
etcdctl lease keep-alive 123
lease=$(etcdctl lease grant 600 | cut -d' ' -f2)
etcdctl put leased 1 --lease=$lease
etcdctl get leased -w json
etcdctl lease timetolive $lease --keys
etcdctl lease keep-alive --once $lease
etcdctl lease list | grep -c $lease
etcdctl lease revoke $lease
etcdctl get leased

etcdctl lock door -- sh -c 'echo $ETCD_LOCK_KEY $ETCD_LOCK_REV'
first 2 etcdctl elect chair me
etcdctl get chair --prefix

etcdctl alarm list
etcdctl alarm disarm
etcdctl defrag --cluster
etcdctl endpoint health
etcdctl endpoint status -w json
etcdctl endpoint status --cluster
etcdctl endpoint hashkv -w json

etcdctl member list
etcdctl member list -w json
member=$(etcdctl member list | cut -d, -f1)
etcdctl move-leader $member
etcdctl move-leader 77
etcdctl member add learner --learner --peer-urls=http://127.0.0.1:1 | sed '/CLUSTER=/d'
etcdctl member add another --learner --peer-urls=http://127.0.0.1:2
etcdctl member add same --peer-urls=$(etcdctl member list | grep ^$member, | cut -d, -f4)
etcdctl member add bad --peer-urls=nonsense
etcdctl member list | sort -t, -k2
learner=$(etcdctl member list | sed -n 's/, unstarted.*//p')
etcdctl member promote $learner
etcdctl member promote $member
etcdctl member promote 77
etcdctl member update $learner --peer-urls=http://127.0.0.1:3
etcdctl member remove $learner
etcdctl member remove $learner
END
}

# Masks values that legitimately differ: IDs, names, ports, versions, sizes, Raft indexes and times.
# Also removes the client library's log lines.
normalize() {
    sed -E -e '/^\{"level":/d' \
        -e 's/127\.0\.0\.1:[0-9]{4,5}/ADDRESS/g; s/\b(default|node1)\b/NAME/g' \
        -e 's/took = [0-9.]+[^s]*s/took = TIME/; s/remaining\([0-9]+s/remaining(TIME/' \
        -e 's/"(cluster_id|member_id|ID|lease|leader|raft[A-Z_a-z]+|dbSize|dbSizeInUse|hash)":[0-9]+/"\1":N/g' \
        -e 's/"version":"[0-9.]+"/"version":V/; s/^(http:..ADDRESS), .* kB, (true, false), .*/\1, STATUS, \2/' \
        -e 's/\b[0-9a-f]{10,16}\b/ID/g; s/^(Member|Leadership transferred from) +[0-9]+/\1 ID/; s/ to [0-9]+$/ to ID/' \
        -e 's/^[0-9]+, /ID, /; s/ +ID\b/ ID/g'
}

commands | while IFS= read -r command; do
    echo "> $command"
    eval "$command" 2>&1 </dev/null
    echo "status $?"
done | normalize
