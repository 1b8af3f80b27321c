#!/bin/sh
# Usage: fetch-etcd.sh DIR
#
# Unpacks Debian's etcd and etcdctl into DIR, for the compatibility tests and the benchmark. The
# packages are not installed, because installing etcd-server would start a system service. apt
# verifies the download, and uses private package lists so that root is not needed. DIR also gets
# Debian's systemd unit and /etc/default/etcd, as etcd.service and etcd.default.
set -eu
mkdir -p "$(dirname "$1")"
work=$(realpath "$(mktemp -d "$1.XXXXXX")")
trap 'rm -rf "$work"' EXIT
mkdir -p "$work/lists/partial" "$work/cache"

apt_get() {
    (cd "$work" && apt-get -qq -o Dir::State::Lists="$work/lists" -o Dir::Cache="$work/cache" \
        -o APT::Sandbox::User="$(id -un)" "$@")
}

echo "downloading etcd into $1" >&2
if ! { apt_get update && apt_get download etcd-server etcd-client; }; then
    echo "fetch-etcd: cannot download etcd-server and etcd-client; check the apt sources," \
        "or copy etcd and etcdctl to $1" >&2
    exit 1
fi
for package in "$work"/*.deb; do
    dpkg-deb --extract "$package" "$work/root"
done
cp "$(find "$work/root" -name etcd.service)" "$work/root/usr/bin/etcd.service"
cp "$work/root/etc/default/etcd" "$work/root/usr/bin/etcd.default"
mv -T "$work/root/usr/bin" "$1"
