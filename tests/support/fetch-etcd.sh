#!/bin/sh
# Usage: fetch-etcd.sh [--unstable] DIR
#
# Puts Debian's etcd and etcdctl into DIR, for the compatibility tests and the benchmark. DIR also
# gets Debian's systemd unit and /etc/default/etcd, as etcd.service and etcd.default. With
# --unstable, DIR gets only the programs, from Debian unstable instead of this machine's release.
set -eu
release=""
if [ "$1" = --unstable ]; then
    release=$1
    shift
fi
mkdir -p "$(dirname "$1")"
work=$(realpath "$(mktemp -d "$1.XXXXXX")")
trap 'rm -rf "$work"' EXIT

if ! "$(dirname "$0")/../../deploy/unpack-packages.sh" ${release:+--suite unstable} "$work/root" \
    etcd-server etcd-client; then
    echo "fetch-etcd: to run the tests without the download, copy etcd and etcdctl to $1" >&2
    exit 1
fi
if [ -z "$release" ]; then
    cp "$(find "$work/root" -name etcd.service)" "$work/root/usr/bin/etcd.service"
    cp "$work/root/etc/default/etcd" "$work/root/usr/bin/etcd.default"
fi
mv -T "$work/root/usr/bin" "$1"
