#!/usr/bin/env bash
# Runs every example against a temporary node, in each installed language. Usage: run.sh BUILD
set -u
build=$(realpath "$1")
cd "$(dirname "$0")" || exit 2
work=$(mktemp -d) || exit 2
trap 'kill $(jobs -p) 2>/dev/null; wait; rm -rf "$work"' EXIT
read -r port peer < <(../conformance/free_ports.py 2)
export STORE=127.0.0.1:$port

fail() {
    echo "FAIL: $language: $*"
    exit 1
}

# Starts a program in the background. Killing $pid stops it and its children. expect() reads its output.
start() {
    exec {output}< <(exec timeout 120 "$@")
    pid=$!
    started+=" $pid"
}

expect() {
    while read -r -u "$output" line; do
        [ "$line" != "$1" ] || return 0
    done
    fail "the output has no line \"$1\""
}

try_register() {
    start "$1" "$language" host:80
    local service=$pid
    start curl -sN "http://$STORE/services/$language/?watch=true&prefix=true&from=1"
    expect "event: put"
    kill "$service"
    expect "event: delete"
}

try_elect() {
    start "$1" anna
    expect "anna is the leader"
    local anna=$pid
    start "$1" ben
    ! read -r -t 1 -u "$output" line || fail "unexpected output while anna is the leader: $line"
    kill "$anna"
    expect "ben is the leader"
}

try_config() {
    curl -fsS -X PUT -d old "http://$STORE/config/$language"
    start "$1" "/config/$language"
    expect old
    curl -fsS -X PUT -d new "http://$STORE/config/$language"
    expect new
}

# If two commands held the lock at once, the second mkdir would fail.
try_lock() {
    seq 3 | xargs -P 3 -I % timeout 120 "$1" sh -c 'mkdir "$0" && sleep 0.2 && rmdir "$0" && echo % >>"$0.ran"' "$work/$language"
    [ "$(wc -l <"$work/$language.ran")" = 3 ] || fail "the lock was not exclusive"
}

declare -A programs=([shell]=shell/%.sh)
if /usr/bin/python3 -c 'import etcd3gw' 2>/dev/null; then
    programs[python]=python/%.py
else
    echo "SKIP: the Python examples need python3-etcd3gw"
fi
go=$(PATH=$(printf '%s:' /usr/lib/go-*/bin) command -v go)
if [ -n "$go" ] && [ -d /usr/share/gocode/src/go.etcd.io/etcd ]; then
    cp -r go "$work/src"
    # Since etcd 3.5, the client has another import path.
    if [ -d /usr/share/gocode/src/go.etcd.io/etcd/client/v3 ]; then
        sed -i 's|etcd/clientv3|etcd/client/v3|' "$work"/src/*/*.go
    fi
    env -C "$work/src" GO111MODULE=off GOFLAGS= GOPATH=/usr/share/gocode GOCACHE="$build/go-cache" \
        "$go" build -o "$work/bin/" ./... || exit 1
    programs[go]=$work/bin/%
else
    echo "SKIP: the Go examples need golang-go and golang-etcd-server-dev"
fi

"$build/metastore" --data-dir "$work/data" --memory-dir "$work" --port "$port" --request-timeout 60s \
    --cluster "http://127.0.0.1:$peer" --log-level warn &
curl -fs --retry 60 --retry-delay 1 --retry-all-errors -o /dev/null "http://$STORE/readyz" || exit 1

tries=()
for language in "${!programs[@]}"; do
    for example in register elect config lock; do
        (
            started=""
            trap 'kill $started 2>/dev/null' EXIT
            "try_$example" "${programs[$language]/\%/$example}"
        ) &
        tries+=($!)
    done
done
for try in "${tries[@]}"; do
    wait "$try" || exit 1
done
echo "${#tries[@]} examples passed: ${!programs[*]}"
