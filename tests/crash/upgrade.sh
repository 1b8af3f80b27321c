#!/bin/bash
# Runs a rolling upgrade from the previous release to this build, under load.
#
# Usage: tests/crash/upgrade.sh BUILD_DIR ROCKSDB [OLD]
#
# OLD is the previous release's metastore program, or the directory that contains it. Without OLD,
# the script builds that release from the Git history, in BUILD_DIR/previous-release.
set -euo pipefail

build=$1 rocksdb=$2
old=${3:-$(ROCKSDB=$rocksdb tests/support/previous-release.sh "$build")}
[ ! -d "$old" ] || old=$old/metastore
if [ ! -x "$old" ]; then
    echo "$0: $old is not a program" >&2
    exit 2
fi
"$old" --version
options=(--nodes 3 --upgrade-from "$(realpath "$old")")
[ "$rocksdb" != 1 ] || options+=(--mixed)
exec "$build/cluster-test" "${options[@]}"
