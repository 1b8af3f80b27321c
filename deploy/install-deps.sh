#!/bin/sh
# Installs Debian packages: install-deps.sh [--print] [SET | PACKAGE]...
# A SET is what one kind of work needs: build (the default), test, bench, fuzz or lint. Asks nothing,
# and does nothing when all are there. --print only lists what is missing. ROCKSDB=0 in the
# environment does without RocksDB.
set -eu

build="gcc make pkg-config libc6-dev libuv1-dev libh2o-evloop-dev libh2o-dev-common libnghttp2-dev
liblmdb-dev libsodium-dev libjansson-dev libxxhash-dev libzstd-dev zlib1g-dev libinih-dev
libsystemd-dev libssl-dev libcurl4-openssl-dev procps"
[ "${ROCKSDB:-1}" = 0 ] || build="$build librocksdb-dev"

print=false
if [ "${1:-}" = --print ]; then
    print=true
    shift
fi
want=""
for word in "${@:-build}"; do
    case $word in
    build) more=$build ;;
    test) more="$build libcriterion-dev curl openssl iproute2 socat util-linux python3 python3-etcd3
python3-etcd3gw" ;;
    bench) more="$build python3 wrk nghttp2-client" ;;
    fuzz) more="$build clang libclang-rt-14-dev libcriterion-dev" ;;
    lint) more="$build clang-format clang-tidy cppcheck" ;;
    *) more=$word ;;
    esac
    want="$want $more"
done

missing=""
for package in $want; do
    # "install ok installed" and nothing less: a removed package keeps its configuration.
    status=$(dpkg-query -W -f='${Status}' "$package" 2>/dev/null || true)
    [ "$status" = "install ok installed" ] || missing="$missing $package"
done

if $print; then
    echo "${missing# }"
    exit 0
fi
[ -n "$missing" ] || exit 0

echo "installing, in a minute or so:$missing" >&2
run=""
if [ "$(id -u)" -ne 0 ]; then
    command -v sudo >/dev/null || {
        echo "install-deps: not root and no sudo; install by hand:$missing" >&2
        exit 1
    }
    run="sudo"
fi
# A package list that was never fetched is the usual reason for "unable to locate package".
$run env DEBIAN_FRONTEND=noninteractive apt-get -qq update
# shellcheck disable=SC2086 # the list is meant to be split
$run env DEBIAN_FRONTEND=noninteractive apt-get -qq install -y --no-install-recommends $missing >/dev/null
