#!/bin/bash
# Forms new clusters of the previous release and this build. Then runs a rolling upgrade from that
# release, under load.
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
programs=$(realpath "$build")
MS_PREVIOUS_BINARY=$(realpath "$old") MS_BINARY=$programs/metastore MS_CTL=$programs/metastorectl \
    python3 -B tests/ctl/previous_release.py
options=(--nodes 3 --upgrade-from "$(realpath "$old")")
[ "$rocksdb" != 1 ] || options+=(--mixed)
exec "$build/cluster-test" "${options[@]}"
