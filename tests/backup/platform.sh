#!/usr/bin/env bash
# Runs the tests of this directory on another platform. Needs root.
# Usage: platform.sh PLATFORM DIST-DIR PART-OF-A-TEST-NAME SERVER
#
#   trixie   builds and tests in Debian 13. The system and its build are kept in build-trixie.
#   tarball  runs the tarball's programs in a minimal Debian 13, which has no libcurl.
#   image    runs the image's programs in the image's root directory.
set -euo pipefail
platform=$1 dist=$2 pattern=$3 server=$4

if [ $$ -ne 1 ]; then
    work=$(mktemp -d)
    trap 'rm -rf --one-file-system "$work"' EXIT
    # The namespaces ensure that no mount or process outlives the test.
    unshare --mount-proc --pid --kill-child "$0" "$@" "$work"
    exit
fi
work=$5
root=$work/root

# Usage: share DIR [PATH-IN-THE-ROOT]
share() {
    mkdir -p "$1" "$root${2:-$1}"
    mount --rbind "$1" "$root${2:-$1}"
}

case $platform in
trixie)
    root=$PWD/build-trixie/root
    if [ ! -d "$root" ]; then
        rm -rf "$root.new"
        tests/packaging/debian-root.sh trixie "$root.new"
        mv "$root.new" "$root"
    fi
    ;;
tarball)
    tests/packaging/debian-root.sh trixie "$root"
    tar -xf "$dist"/*"$(dpkg --print-architecture)"*.tar.gz --strip-components=1 -C "$root/usr/local"
    ;;
image)
    DIST=$dist PYTHONPATH=tests/packaging/dist python3 -B -c \
        'import container, pathlib, sys; container.unpack_image(pathlib.Path(sys.argv[1]))' "$work"
    ;;
esac
share /proc
share /dev
share /sys

if [ "$platform" = trixie ]; then
    program=$(tests/backup/server.sh "$server")
    share "${program%/*}" /opt/s3
    share "$PWD" /src
    share "$PWD/build-trixie/build" /src/build
    env -i PATH=/usr/sbin:/usr/bin LANG=C.UTF-8 "${server^^}=/opt/s3/${program##*/}" ${SEED:+"SEED=$SEED"} \
        unshare --root="$root" --wd=/src sh -ec 'deploy/install-deps.sh build; make test-backup "$@"' sh \
        "S3=$server" "T=$pattern" "ROCKSDB=${ROCKSDB:-1}"
else
    # The tests and the server stay outside, and share only their temporary files with the programs.
    export TMPDIR=$work/t MS_BINARY=$work/metastore MS_CTL=$work/metastorectl
    share "$TMPDIR"
    for program in "$MS_BINARY" "$MS_CTL"; do
        cat >"$program" <<END
#!/bin/sh
PATH=/usr/local/bin:/usr/bin exec unshare --root="$root" --wd="\$PWD" ${program##*/} "\$@"
END
        chmod +x "$program"
    done
    tests/backup/run.sh "$pattern" "$server"
fi
