#!/bin/bash
# Runs a rolling upgrade from the previous release to this build, under load.
#
# Usage: tests/crash/upgrade.sh BUILD_DIR ROCKSDB [OLD]
#
# OLD is the previous release's metastore program, or the directory that contains it. Without OLD,
# the script builds that release from the Git history, in BUILD_DIR/previous-release.
set -euo pipefail

commit=909f7f6a # release 0.3.0
build=$1 rocksdb=$2 old=${3:-}

if [ -z "$old" ]; then
    if ! git cat-file -e "$commit^{commit}" 2>/dev/null; then
        echo "SKIP: the Git history lacks the commit $commit; set OLD to that release's program"
        exit 0
    fi
    tree=$build/previous-release/$commit-rocksdb$rocksdb
    if [ ! -d "$tree" ]; then
        mkdir -p "$tree.tmp"
        git archive "$commit" | tar -x -C "$tree.tmp"
        mv "$tree.tmp" "$tree"
    fi
    echo "building the previous release in $tree"
    # The variables of the calling make, such as BUILD, must not reach the old Makefile.
    env -u MAKEFLAGS -u MFLAGS -u MAKELEVEL -u BUILD -u SAN -u DEBUG \
        make -s -C "$tree" ROCKSDB="$rocksdb" WERROR=0 all
    old=$tree/build
fi
[ ! -d "$old" ] || old=$old/metastore
if [ ! -x "$old" ]; then
    echo "$0: $old is not a program" >&2
    exit 2
fi
"$old" --version
options=(--nodes 3 --upgrade-from "$(realpath "$old")")
[ "$rocksdb" != 1 ] || options+=(--mixed)
exec "$build/cluster-test" "${options[@]}"
