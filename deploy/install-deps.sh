#!/bin/sh
# Installs missing Debian packages without prompting.
# Usage: install-deps.sh [--print | --libraries | --compiler] [SET | PACKAGE]...
#
# A SET names the packages for one task: build (the default), test, deb, image, dist, bench, budget,
# fuzz or lint.
# --compiler only prints the C compiler of the build: CC if it is set, or else GCC 16 if it is
# installed, or else Clang 22, which Debian has. It fails if CC is too old.
# --libraries only lists the libraries of the build, whether or not they are installed.
# --print lists the missing packages without installing them. ROCKSDB=0 in the environment omits
# RocksDB. H2O=static adds the tools that deploy/fetch-libh2o.sh needs.
#
# On a distribution other than Debian, the script installs nothing. It fails if the build lacks a
# library.
set -eu

fail() {
    echo "install-deps: $*" >&2
    exit 1
}

# Each entry is a Debian package and the name by which pkg-config knows the library.
libraries="libuv1-dev:libuv libnghttp2-dev:libnghttp2 liblmdb-dev:lmdb libsodium-dev:libsodium
libjansson-dev:jansson libxxhash-dev:libxxhash libzstd-dev:libzstd zlib1g-dev:zlib
libyaml-dev:yaml-0.1 libsystemd-dev:libsystemd libseccomp-dev:libseccomp libssl-dev:openssl
libcrypt-dev:libcrypt libcurl4-openssl-dev:libcurl libexpat1-dev:expat libwslay-dev:libwslay"
[ "${ROCKSDB:-1}" = 0 ] || libraries="$libraries librocksdb-dev:rocksdb"

os_release() {
    # shellcheck disable=SC1091 # the file belongs to the system
    (if [ -r /etc/os-release ]; then . /etc/os-release; fi && eval "echo \"\${$1:-}\"")
}

# Usage: is_recent COMPILER-COMMAND
is_recent() {
    # shellcheck disable=SC2086 # the command may have arguments
    printf '#if __GNUC__ < 16 && __clang_major__ < 22\n#error\n#endif\n' | $1 -E - >/dev/null 2>&1
}

compiler=${CC:-}
for candidate in cc gcc-16; do
    [ -n "$compiler" ] || ! is_recent $candidate || compiler=$(command -v $candidate)
done
: "${compiler:=clang-22}"

if [ "${1:-}" = --compiler ]; then
    # Only the compiler that this script installs may be missing.
    [ "$compiler" = clang-22 ] || is_recent "$compiler" ||
        fail "CC=$compiler is missing or too old: metastore needs GCC 16 or Clang 22, or later." \
            "Without CC, the build finds or installs a compiler."
    echo "$compiler"
    exit 0
fi

build="binutils make pkg-config libc6-dev procps"
[ "$compiler" != clang-22 ] || build="$build clang-22"
# Debian 12 is the last release that has libh2o.
if [ "$(os_release ID)" != debian ] || [ "$(os_release VERSION_ID)" = 12 ]; then
    libraries="$libraries libh2o-evloop-dev:libh2o-evloop"
else
    H2O=static
fi
[ "${H2O:-}" != static ] || build="$build dpkg-dev debian-archive-keyring"
library_packages=""
for library in $libraries; do
    library_packages="$library_packages ${library%:*}"
done
build="$build$library_packages"

if [ "${1:-}" = --libraries ]; then
    echo "libc6-dev$library_packages"
    exit 0
fi

print=false
if [ "${1:-}" = --print ]; then
    print=true
    shift
fi
required=""
for argument in "${@:-build}"; do
    case $argument in
    build) packages=$build ;;
    test) packages="$build gcc libcriterion-dev curl openssl iproute2 socat util-linux python3 python3-etcd3
python3-cryptography python3-etcd3gw tzdata dpkg-dev git gpg gpg-agent zsh fish" ;;
    deb) packages="$build dpkg-dev" ;;
    image) packages="$build python3 ca-certificates" ;;
    dist) packages="$build python3 ca-certificates dpkg-dev patchelf" ;;
    bench) packages="$build python3 wrk" ;;
    budget) packages="$build python3 valgrind" ;;
    fuzz) packages="$build clang-22 libclang-rt-22-dev libcriterion-dev" ;;
    lint) packages="$build clang-format-22 clang-tidy-22 cppcheck" ;;
    *) packages=$argument ;;
    esac
    required="$required $packages"
done

missing=""
for package in $required; do
    # Compares the full status, because dpkg also lists removed packages that left configuration files.
    case $(dpkg-query -W -f='${Status}\n' "$package" 2>/dev/null || true) in
    *" ok installed"*) ;;
    *) missing="$missing $package" ;;
    esac
done

if $print; then
    echo "${missing# }"
    exit 0
fi

# Prints one line for each tool or library that the build needs and cannot find.
list_missing_for_build() {
    is_recent "$compiler" || echo "  GCC 16 or Clang 22, or later"
    for tool in make pkg-config; do
        command -v "$tool" >/dev/null || echo "  $tool"
    done
    for library in $libraries; do
        # Debian's package of wslay, which its derivatives share, has no file for pkg-config.
        [ "${library#*:}" != libwslay ] || [ ! -e /usr/include/wslay/wslay.h ] || continue
        pkg-config --exists "${library#*:}" 2>/dev/null ||
            printf '  %-14s (Debian package %s)\n' "${library#*:}" "${library%:*}"
    done
    if [ "${ROCKSDB:-1}" != 0 ] && pkg-config --exists 'rocksdb < 7.8' 2>/dev/null; then
        echo "  rocksdb 7.8 or later (version $(pkg-config --modversion rocksdb) is installed)"
    fi
}

case $(os_release ID):$(os_release VERSION_ID) in
debian:1[2-9] | debian:) ;; # Debian testing has no version number.
*)
    system=$(os_release PRETTY_NAME)
    needed=$(list_missing_for_build)
    case $(os_release ID_LIKE) in
    *debian*) [ -z "$needed" ] || [ -z "$missing" ] || needed="$needed
This command installs the missing packages: sudo apt-get install$missing" ;;
    esac
    [ -z "$needed" ] || fail "cannot install the build dependencies on ${system:-this system}, because \
only Debian 12 and 13 are supported.
Install these tools and libraries, with their development files, and run make again:
$needed
libh2o must be version 2.2. To build without RocksDB, add ROCKSDB=0 to the make command.
Alternatively, use the release tarball, which includes its libraries. See deploy/docs/installation.md."
    for package in $missing; do
        case " $build " in
        *" $package "*) ;;
        *) echo "install-deps: make sure that the equivalent of Debian's $package is installed" >&2 ;;
        esac
    done
    exit 0
    ;;
esac

[ -n "$missing" ] || exit 0
echo "installing missing packages:$missing" >&2
sudo=""
if [ "$(id -u)" -ne 0 ]; then
    command -v sudo >/dev/null ||
        fail "not running as root, and sudo is not available; install these packages manually:$missing"
    sudo="sudo"
fi

# sudo removes the proxy variables from the environment, so they are passed explicitly. A new machine
# often runs its automatic updates, which hold the lock of dpkg.
apt_get() {
    $sudo env DEBIAN_FRONTEND=noninteractive ${http_proxy:+"http_proxy=$http_proxy"} \
        ${https_proxy:+"https_proxy=$https_proxy"} ${no_proxy:+"no_proxy=$no_proxy"} \
        apt-get -qq -o DPkg::Lock::Timeout=300 "$@" >/dev/null
}

# Without up-to-date package lists, apt-get can fail with "unable to locate package". One broken
# source does not prevent the installation from the others.
apt_get update || echo "install-deps: cannot update all package lists; trying the existing lists" >&2
# shellcheck disable=SC2086 # the list is meant to be split
apt_get install -y --no-install-recommends $missing ||
    fail "cannot install the missing packages; apt-get printed the reason above. Check that" \
        "\"apt-get update\" reaches a Debian mirror and accepts its signature, then run make again."
