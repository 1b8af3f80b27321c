#!/usr/bin/env bash
# Checks the structural rules of the source tree. Usage: check.sh BUILD COMPILER-COMMAND
#  - A component includes only its own headers and those of common/.
#  - Within a component, a directory includes only directories in lower layers (see `layers`).
#  - metastorectl uses only a named part of the supervisor.
#  - The modules of apid/http/ have no include cycle, and only negotiate.c knows both HTTP versions.
#  - raftd/core/ includes only itself, common/base/types.h and common/base/err.h, and calls no library
#    function except mem*(), strlen() and the assertion handler.
#  - No two object files call each other, directly or through others.
#  - Every header compiles on its own.
#  - h2o, LMDB and RocksDB are used only in the files that wrap them.
#  - Only the /metrics endpoint and the timeline read the metrics page.
#  - Only the core of raftd's node knows the whole node.
#  - Only the known parts of the state machine write keys, so that none bypasses the admission of puts.
#  - Every mutation (tests/*/mutations/) still applies to the source.
#  - The text follows the rules of check_text.py: vocabulary, function comments, links and paths.
#  - The code follows the rules of check_code.py: one error style, one codec style, and members by name.
set -u
build=$1
compile=$2
status=0
fail() { echo "check: $*"; status=1; }

components="supervisor raftd storaged apid common"

# Prints "FILE HEADER" for each #include in the given directories. The first argument is a pattern
# for the opening delimiter of the header name.
includes() {
    local kind=$1
    shift
    grep -rE "^#include $kind" --include='*.c' --include='*.h' "$@" | sed -E 's,^([^:]*):#include ["<]([^">]*).*,\1 \2,'
}

while read -r file header; do
    fail "$file includes $header, which belongs to another component"
done < <(includes '"' $components | awk '{split($1, of, "/"); split($2, to, "/")} to[1] != of[1] && to[1] != "common"')

# The layers of each component, lowest first. A component's top-level directory is its highest
# layer. metastorectl lies above the supervisor, so
# supervisor/main.c, which starts either, is a layer of its own.
layers=$(tr -s ' \n' '\n' <<'END'
common/base common/os common/node common/v3 common/kv common/memdb common/read common/auth common/config common/tls common/sandbox
common/status common/ipc
supervisor/worker supervisor/datadir supervisor/audit supervisor/events supervisor/admin supervisor/fetch
supervisor/backup supervisor/etcd supervisor/start supervisor/listen supervisor/node
supervisor/ctl/cli supervisor/ctl/client supervisor/ctl/admin supervisor/ctl/keys supervisor/ctl/offline supervisor/ctl/auth
supervisor/ctl/copy supervisor/ctl/tenants supervisor/ctl/backup supervisor/ctl supervisor/main
raftd/core raftd/conf raftd/peer raftd/storage raftd/snapshot raftd/member raftd/api
raftd/reports raftd/leader raftd/join raftd/node raftd
storaged/disk storaged/librocksdb storaged/engine storaged/engine/memory storaged/engine/rocks storaged/log storaged/log/wal storaged/log/rocks
storaged/state_machine storaged/snapshot storaged/etcd storaged/api storaged/raft_link storaged/divergence storaged/space
storaged/startup storaged/offline storaged/node storaged
apid/audit apid/store apid/watch apid/http apid/auth apid/slow apid/rest
apid/v3/codec apid/v3/rpc apid/v3/services apid/v3 apid/console apid
END
)
while read -r from to; do
    fail "$from/ includes $to/, which is not a lower layer (see tests/lint/check.sh)"
done < <(includes '"' $components | sed -E 's,^supervisor/main\.c,supervisor/main/,; s,/[^/ ]*( |$),\1,g' | sort -u | awk '
    NR == FNR { layer[$1] = NR; next }
    { split($1, of, "/"); split($2, to, "/") }
    of[1] == to[1] && (!($2 in layer) || layer[$2] > layer[$1])' <(echo "$layers") -)

# The part of the supervisor that metastorectl may use. See supervisor/ctl/README.md.
while read -r file header; do
    case ${file#supervisor/ctl/}:${header#supervisor/} in
    *:ctl/* | *:common/* | *:fetch/*) ;;
    *:admin/address.h | *:admin/connection.h | *:admin/command.h | *:admin/commands.def) ;;
    cluster.c:admin/execute.h | *:admin/events.h | admin/*:backup/snapshot.h) ;;
    *:worker/process.h | *:worker/offline.h | *:worker/build_info.h | copy/preflight.c:etcd/translate.h) ;;
    offline/*:datadir/* | offline/*:etcd/data_files.h | offline/*:backup/* | backup/*:backup/*) ;;
    *) fail "$file includes $header, which is beyond the boundary of metastorectl" ;;
    esac
done < <(includes '"' supervisor/ctl)

# The HTTP server is independent of the store and of the API front ends.
others=$(grep -rl '"apid/store/' apid/http)
[ -z "$others" ] || fail "apid/http/ must not include apid/store/: $others"

# "MODULE MODULE" for each include in apid/http/. The files x.c and x.h count as one module.
http_includes=$(includes '"' apid/http | sed -E 's,\.[ch]( |$),\1,g' | sort -u)
cycle=$(tsort <<<"$http_includes" 2>&1 >/dev/null) || fail "apid/http/ has an include cycle: $cycle"

# The headers of an HTTP version are private to that version, except that negotiate.c selects one.
while read -r from to; do
    case $from:$to in
    apid/http/http1*:apid/http/http1* | apid/http/http2*:apid/http/http2*) ;;
    apid/http/negotiate:apid/http/http[12]) ;;
    *:apid/http/http[12]*) fail "$from includes $to.h instead of using apid/http/protocol.h" ;;
    esac
done <<<"$http_includes"

while read -r file header; do
    case $header in
    raftd/core/*.h | common/base/types.h | common/base/err.h) ;;
    assert.h | stddef.h | stdint.h | string.h | limits.h | inttypes.h | stdarg.h) ;;
    *) fail "$file includes $header, which the Raft core must not use" ;;
    esac
done < <(includes '["<]' raftd/core)

# Sanitizers and _FORTIFY_SOURCE add calls to functions whose names start with two underscores.
undefined=$(nm -u "$build"/obj/raftd/core/*.o | awk '{print $2}' | sort -u)
defined=$(nm --defined-only "$build"/obj/raftd/core/*.o | awk 'NF==3{print $3}' | sort -u)
for symbol in $(comm -23 <(echo "$undefined") <(echo "$defined")); do
    case $symbol in
    mem* | __mem* | strlen | __assert_fail | __stack_chk_fail | _GLOBAL_OFFSET_TABLE_) ;;
    __asan* | __ubsan* | __tsan* | __sanitizer*) ;;
    *) fail "raftd/core calls $symbol, which the Raft core must not use" ;;
    esac
done

# "CALLER CALLEE" for each pair of modules in which one uses a symbol that the other defines.
objects=$(find $components -name '*.c' | sed "s,\(.*\)c$,$build/obj/\1o," | xargs ls 2>/dev/null)
calls=$(nm --extern-only --print-file-name $objects | sed -E "s,^$build/obj/([^:]*)\.o:[0-9a-f]*,\1," | awk '
    $2 == "U" { uses[$1 " " $3]; next }
    { definer[$3] = $1 }
    END { for (use in uses) { split(use, of); if (of[2] in definer) print of[1], definer[of[2]] } }' | sort -u)
cycle=$(tsort <<<"$calls" 2>&1 >/dev/null) || fail "modules call each other: $cycle"

# Compiles ten headers per compiler process. The compiler's error names the header that fails.
find tests/support $components -name '*.h' | case $compile in *-DMS_ROCKSDB=0*) grep -vE '/(rocks|librocksdb)/' ;; *) cat ;; esac |
    xargs -P "$(nproc)" -n 10 $compile -x c-header -fsyntax-only || fail "a header does not compile on its own"

others=$(grep -rlE '\bh2o_[a-z]' --include='*.c' --include='*.h' supervisor raftd storaged common apid | grep -vE '^apid/http/([a-z0-9_]*\.c|(private|connection|cors|headers|http1_exchange|http1_response|http2_session|websocket|websocket_handshake)\.h)$')
[ -z "$others" ] || fail "h2o is used outside apid/http/: $others"
others=$(grep -rlE '\bmdb_[a-z]' --include='*.c' --include='*.h' supervisor raftd apid)
[ -z "$others" ] || fail "LMDB is used outside storaged/ and common/memdb/: $others"
others=$(grep -rlE '\brocksdb_[a-z]|rocksdb/c\.h' --include='*.c' --include='*.h' supervisor raftd storaged common apid | grep -vE '^storaged/librocksdb/(db_[a-z]*\.c|library\.[ch])$')
[ -z "$others" ] || fail "RocksDB is used outside storaged/librocksdb/db_*.c and library.*: $others"
others=$(grep -rlE '"common/status/metrics_(render|layout)\.h"' $components | grep -vE '^(common/status/(metrics(_render)?|timeline)|apid/rest/status_endpoints)\.c$')
[ -z "$others" ] || fail "only the /metrics endpoint and the timeline may read the metrics page; use the status page in: $others"
others=$(grep -rlw f_bavail $components | grep -vx common/os/disk.c)
[ -z "$others" ] || fail "only ms_disk_measure() may measure disk space: $others"
others=$(grep -rl '"raftd/node/private.h"' raftd | grep -vE '^raftd/node/(node|loop|peers)\.c$')
[ -z "$others" ] || fail "a module must name what it uses in its own struct, and not include raftd/node/private.h: $others"
others=$(grep -rlE '\b(apply|engine)_change\(' --include='*.c' storaged/state_machine | grep -vE '/(key|execute|import_batch|lease_revoke|revision_bump)\.c$')
[ -z "$others" ] || fail "a new writer of keys must ask apply_admit_put() before each put, and be listed in tests/lint/check.sh: $others"

tests/sim/mutations/run.sh --check tests/*/mutations/*.mutation tests/*/mutations/missed/*.mutation || status=1
for test in $(sed -n 's/^@@ \([^ ]*\).*/\1/p' tests/unit/mutations/*.mutation); do
    [ -f "tests/unit/${test}_test.c" ] || fail "a mutation names the unit test $test, which does not exist"
done
tests/lint/check_text.py || status=1
tests/lint/check_code.py $components || status=1

[ $status -eq 0 ] && echo "check: all source rules pass"
exit $status
