#!/bin/bash
# Builds the previous release from the Git history, and prints the path of its program.
#
# Usage: tests/support/previous-release.sh BUILD_DIR
#
# ROCKSDB=0 in the environment omits RocksDB.
set -euo pipefail

commit=fc56cec7 # release 0.5.0
rocksdb=${ROCKSDB:-1}
tree=$1/previous-release/$commit-rocksdb$rocksdb

if [ ! -d "$tree" ]; then
    if ! git cat-file -e "$commit^{commit}" 2>/dev/null; then
        echo "cannot build the previous release: the Git history lacks the commit $commit; use a full clone" >&2
        exit 1
    fi
    mkdir -p "$tree.tmp"
    git archive "$commit" | tar -x -C "$tree.tmp"
    mv "$tree.tmp" "$tree"
fi
echo "building the previous release in $tree" >&2
"$tree/deploy/install-deps.sh" build >&2 # It may need other libraries than this release.
# The variables of the calling make, such as BUILD, must not reach the old Makefile.
env -u MAKEFLAGS -u MFLAGS -u MAKELEVEL -u BUILD -u SAN -u DEBUG make -s -C "$tree" ROCKSDB="$rocksdb" WERROR=0 all >&2
realpath "$tree/build/metastore"
