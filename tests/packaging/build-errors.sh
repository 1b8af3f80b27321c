#!/usr/bin/env bash
# Tests the errors of the build scripts in deploy/. The test uses only local files and loopback.
#  - check-libh2o.sh rejects every kind of link in which libh2o keeps its own chunked decoder.
#  - fetch-libh2o.sh finds the mirror in both formats of apt sources, rejects a mirror that it cannot
#    reach or verify, and leaves nothing behind.
#  - install-deps.sh selects a recent compiler, and lists what is missing on another distribution.
#  - The Makefile installs with the compiler of the last build, and keeps the flags that the code needs.
set -euo pipefail
deploy=$(realpath deploy)
dir=$(mktemp -d)
trap 'rm -rf "$dir"' EXIT
cd "$dir"

# Usage: expect_error PATTERN COMMAND...
expect_error() {
    if "${@:2}" >output 2>&1 || ! grep -q -- "$1" output; then
        cat output >&2
        echo "FAIL: ${*:2} did not fail with \"$1\"" >&2
        exit 1
    fi
}

# A model of libh2o. The program exits with status 0 only if its own decoder was called.
echo 'int phr_decode_chunked(void) { return 1; } int parse(void) { return 0; }' >parser.c
echo 'int phr_decode_chunked(void), parse(void); int serve(void) { return parse() + phr_decode_chunked(); }' >http1.c
echo 'int phr_decode_chunked(void) { return 0; }' >strict.c
echo 'int serve(void); int main(void) { return serve(); }' >main.c
cc -fPIC -c parser.c http1.c strict.c main.c
cc -fPIC -c -Dphr_decode_chunked=renamed -o renamed.o parser.c
cc -fPIC -c -fvisibility=hidden -o hidden.o strict.c

expect_override() {
    ./program
    "$deploy/check-libh2o.sh" ./program "$@"
}
expect_no_override() {
    ! ./program || { echo "FAIL: the program calls its own decoder, so the case \"$1\" tests nothing" >&2 && exit 1; }
    expect_error "$1" "$deploy/check-libh2o.sh" ./program "${@:2}"
}
link_shared() { cc -o program main.o "$@" -L. -lh2o-evloop -Wl,-rpath,"$dir"; }

ar rcs renamed.a renamed.o http1.o
cc -o program main.o strict.o renamed.a
expect_override renamed.a
ar rcs original.a parser.o http1.o
cc -o program main.o original.a
expect_no_override "original.a defines phr_decode_chunked" original.a
expect_no_override "does not load a shared libh2o-evloop" libh2o-evloop.so

cc -shared -o libh2o-evloop.so parser.o http1.o
link_shared strict.o
expect_override libh2o-evloop.so
link_shared hidden.o
expect_no_override "does not export phr_decode_chunked" libh2o-evloop.so
cc -shared -Wl,-Bsymbolic -o libh2o-evloop.so parser.o http1.o
link_shared strict.o
expect_no_override "does not look up phr_decode_chunked" libh2o-evloop.so

# Usage: fake_compiler NAME MACRO-DEFINITION
fake_compiler() {
    printf '#!/bin/sh\nexec %s -undef -D%s "$@"\n' "$(command -v gcc)" "$2" >"compilers/$1"
    chmod +x "compilers/$1"
}
# Usage: expect_compiler NAME [VARIABLE=VALUE]
expect_compiler() {
    selected=$(env -u CC PATH="$dir/compilers:$PATH" "${@:2}" "$deploy/install-deps.sh" --compiler)
    [ "$selected" = "$1" ] || { echo "FAIL: the compiler is $selected instead of $1" >&2 && exit 1; }
}
mkdir compilers
fake_compiler cc __GNUC__=16
fake_compiler gcc-16 __GNUC__=16
expect_compiler "$dir/compilers/cc"
fake_compiler cc __GNUC__=15
expect_compiler "$dir/compilers/gcc-16"
rm compilers/gcc-16 && ln -s /bin/false compilers/gcc-16
expect_compiler clang-22
fake_compiler clang __clang_major__=22
expect_compiler clang CC=clang
fake_compiler clang __clang_major__=21
for compiler in compilers/cc compilers/clang no-such-compiler; do
    expect_error "CC=$compiler is missing or too old" env CC=$compiler "$deploy/install-deps.sh" --compiler
done

# Usage: make_with_path DIR ARGUMENT...
make_with_path() { env -i PATH="$1:/usr/bin:/bin" make -n -C "$deploy/.." BUILD="$dir/out" "${@:2}"; }
expect_recorded() { [ "$(cat out/compiler)" = "$1" ] || { echo "FAIL: make uses $(cat out/compiler), not $1" >&2 && exit 1; }; }
fake_compiler cc __GNUC__=16
make_with_path "$dir/compilers" help >/dev/null
expect_recorded "$dir/compilers/cc"
make_with_path /nonexistent install >/dev/null
expect_recorded "$dir/compilers/cc"
expect_error "missing or too old" make_with_path "$dir/compilers" CC=clang
expect_error "in the environment" make_with_path "$dir/compilers" CFLAGS=-O1
for arch in amd64 arm64; do
    make_with_path "$dir/compilers" ARCH=$arch SYSROOT="$dir/sysroot" >/dev/null
    [ ! -e sysroot ] || { echo "FAIL: a dry run has downloaded the libraries for $arch" >&2 && exit 1; }
done

if ! command -v dpkg-source >/dev/null; then
    echo "SKIP: needs apt and dpkg-dev"
    exit 0
fi

# This configuration trusts every mirror. The script must verify the signature anyway.
mkdir sources none
cat >apt.conf <<END
Dir::Etc::Parts "$dir/none";
Dir::Etc::SourceList "/dev/null";
Dir::Etc::SourceParts "$dir/sources";
Acquire::Retries "0";
Acquire::AllowInsecureRepositories "true";
APT::Get::AllowUnauthenticated "true";
END
expect_fetch_error() {
    expect_error "$1" env -u DEBIAN_MIRROR -u http_proxy APT_CONFIG="$dir/apt.conf" "$deploy/fetch-libh2o.sh" build/libh2o
    [ "$(ls build)" = libh2o.lock ] || { echo "FAIL: a failed download left files: $(ls build)" >&2 && exit 1; }
}

expect_fetch_error "the apt sources name no Debian mirror"
echo "deb http://127.0.0.1:1/debian stable main" >sources/debian.list
expect_fetch_error "127.0.0.1:1/debian/: the mirror cannot be reached"

rm sources/debian.list
printf '%s\n' "Types: deb" "URIs: file:$dir/mirror" "Suites: stable" "Components: main" "Trusted: yes" >sources/debian.sources
mkdir -p mirror/dists
expect_fetch_error "does not have the source packages of Debian 12"
mkdir mirror/dists/bookworm
printf '%s\n' "Codename: bookworm" "Components: main" >mirror/dists/bookworm/Release
expect_fetch_error "not a valid signature of the Debian archive"
printf '%s\n' "-----BEGIN PGP SIGNATURE-----" "" "AAAA" "-----END PGP SIGNATURE-----" >mirror/dists/bookworm/Release.gpg
expect_fetch_error "not a valid signature of the Debian archive"

if ! unshare --mount true 2>/dev/null; then
    echo "SKIP: needs root and mount namespaces"
    exit 0
fi
# Usage: expect_missing PATTERN LINE-OF-OS-RELEASE...
expect_missing() {
    printf '%s\n' "${@:2}" >os-release
    # shellcheck disable=SC2016 # the inner shell expands $0
    expect_error "$1" env ROCKSDB=1 PKG_CONFIG_LIBDIR="$dir/none" unshare --mount sh -c \
        'mount --bind os-release /etc/os-release && "$0" build no-such-package' "$deploy/install-deps.sh"
}
expect_missing "on Fedora Linux 42" ID=fedora VERSION_ID=42 'PRETTY_NAME="Fedora Linux 42"'
grep -q "libsodium .*libsodium-dev" output
grep -q "release tarball" output
printf '%s\n' "Name: rocksdb" "Description: -" "Version: 6.11.4" >none/rocksdb.pc
expect_missing "apt-get install.* no-such-package" ID=ubuntu ID_LIKE=debian VERSION_ID=22.04
grep -q "rocksdb 7.8 or later (version 6.11.4" output
echo "the build scripts report every error"
