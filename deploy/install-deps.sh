#!/bin/sh
# Installs missing Debian packages without prompting.
# Usage: install-deps.sh [--print] [SET | PACKAGE]...
#
# A SET names the packages for one task: build (the default), test, image, dist, bench, fuzz or lint.
# --print lists the missing packages without installing them. ROCKSDB=0 in the environment omits
# RocksDB.
set -eu

build="gcc make pkg-config libc6-dev libuv1-dev libh2o-evloop-dev libh2o-dev-common libnghttp2-dev
liblmdb-dev libsodium-dev libjansson-dev libxxhash-dev libzstd-dev zlib1g-dev libinih-dev
libyaml-dev libsystemd-dev libseccomp-dev libssl-dev libcrypt-dev procps"
[ "${ROCKSDB:-1}" = 0 ] || build="$build librocksdb-dev"

print=false
if [ "${1:-}" = --print ]; then
    print=true
    shift
fi
required=""
for argument in "${@:-build}"; do
    case $argument in
    build) packages=$build ;;
    test) packages="$build libcriterion-dev curl openssl iproute2 socat util-linux python3 python3-etcd3
libcurl4-openssl-dev python3-etcd3gw" ;;
    image) packages="$build python3 binutils ca-certificates" ;;
    dist) packages="$build python3 binutils ca-certificates dpkg-dev patchelf" ;;
    bench) packages="$build python3 wrk nghttp2-client" ;;
    fuzz) packages="$build clang libclang-rt-14-dev libcriterion-dev" ;;
    lint) packages="$build clang-format clang-tidy cppcheck" ;;
    *) packages=$argument ;;
    esac
    required="$required $packages"
done

missing=""
for package in $required; do
    # Compares the full status, because dpkg also lists removed packages that left configuration files.
    status=$(dpkg-query -W -f='${Status}' "$package" 2>/dev/null || true)
    [ "$status" = "install ok installed" ] || missing="$missing $package"
done

if $print; then
    echo "${missing# }"
    exit 0
fi
[ -n "$missing" ] || exit 0

echo "installing missing packages:$missing" >&2
sudo=""
if [ "$(id -u)" -ne 0 ]; then
    command -v sudo >/dev/null || {
        echo "install-deps: not running as root, and sudo is not available; install these packages manually:$missing" >&2
        exit 1
    }
    sudo="sudo"
fi
# Without up-to-date package lists, apt-get can fail with "unable to locate package".
$sudo env DEBIAN_FRONTEND=noninteractive apt-get -qq update
# shellcheck disable=SC2086 # the list is meant to be split
$sudo env DEBIAN_FRONTEND=noninteractive apt-get -qq install -y --no-install-recommends $missing >/dev/null
