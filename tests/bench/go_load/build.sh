#!/bin/sh
# Usage: build.sh PROGRAM
#
# Builds the Go load generator with the compiler and the etcd client of Debian unstable. The packages
# are a download of about 250 MB. They are unpacked into 2 GB next to PROGRAM, and then deleted.
set -eu
here=$(dirname "$0")
mkdir -p "$(dirname "$1")"
work=$(realpath "$(mktemp -d "$1.XXXXXX")")
trap 'rm -rf "$work"' EXIT

"$here/../../../deploy/unpack-packages.sh" --suite unstable --depends '^golang-.*-(dev|go|src)$' "$work/root" \
    golang-go golang-etcd-server-dev
GOROOT="$work/root/usr/lib/go" GOPATH="$work/root/usr/share/gocode" GOCACHE="$work/cache" \
    GO111MODULE=off GOENV=off GOFLAGS='' GOTOOLCHAIN=local CGO_ENABLED=0 \
    "$work/root/usr/bin/go" build -trimpath -o "$1" "$here"/*.go
