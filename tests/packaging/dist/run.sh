#!/bin/sh
# Tests the results of `make dist`. Usage: run.sh DIST-DIR [PART-OF-A-TEST-NAME]
set -eu
here=$(dirname "$0")
DIST=$(realpath "$1")
export DIST
pattern=${2:-test}
status=0

# Usage: run_tests FILE [COMMAND PREFIX]...
run_tests() {
    file=$1
    shift
    # Since Python 3.12, status 5 means that the pattern selects no test in this file.
    "$@" python3 -B -m unittest discover --verbose --start-directory "$here" --pattern "$file" -k "$pattern" ||
        [ $? -eq 5 ] || status=1
}

run_tests files_test.py
if unshare --mount --net true 2>/dev/null; then
    # The containers use the standard ports of a private network, and their mounts end with the test.
    run_tests image_test.py unshare --mount --net
    MINIO=$("$here/../../backup/server.sh" minio)
    export MINIO
    roots=$(mktemp -d)
    trap 'rm -rf "$roots"' EXIT
    "$here/../debian-root.sh" trixie "$roots/new"
    run_tests tarball_test.py env SYSTEM_ROOT="$roots/new" unshare --mount --net
    if [ -n "$(find "$DIST" -name '*-glibc*')" ] || ! command -v micromamba >/dev/null; then
        echo "SKIP: running the tarball with glibc 2.34 needs micromamba and a build on Debian 12"
    else
        "$here/../old-glibc-root.sh" "$roots/old"
        run_tests tarball_test.py env SYSTEM_ROOT="$roots/old" unshare --mount --net
    fi
else
    echo "SKIP: running the image and the tarball in containers needs root"
fi
run_tests rebuild_test.py
exit $status
