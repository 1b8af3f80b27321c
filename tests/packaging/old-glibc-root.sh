#!/bin/sh
# Usage: old-glibc-root.sh DIR
#
# Creates a root directory with nothing but glibc 2.34, the version of RHEL 9, and libgcc. Both come
# from conda-forge.
set -eu
root=$1
prefix=$PWD/build/glibc-2.34
platform=linux-$(uname -m | sed s/x86_//)
[ -d "$prefix/conda-meta" ] || micromamba create --quiet --yes --prefix "$prefix" --override-channels \
    --channel conda-forge "sysroot_$platform=2.34" libgcc
mkdir -p "$root"
cd "$root"
mkdir -p dev etc lib64 opt proc srv sys tmp usr/local/bin
ln -s lib64 lib
cp -L "$prefix"/*/sysroot/lib64/ld-linux* "$prefix/lib/libgcc_s.so.1" lib64
for name in libc.so.6 libm.so.6 libpthread.so.0 libresolv.so.2; do
    cp -L "$prefix"/*/sysroot/lib64/$name lib64
done
chmod -R a+rX .
lib64/ld-linux* --version | grep 'version 2\.34'
