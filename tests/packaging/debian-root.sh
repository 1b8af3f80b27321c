#!/usr/bin/env bash
# Usage: debian-root.sh RELEASE DIR
#
# Unpacks a minimal Debian system into the empty directory DIR. RELEASE is bookworm (Debian 12) or
# trixie (Debian 13). The system gets this machine's name resolution and apt download settings. The
# script needs root, and leaves nothing mounted.
#
# debootstrap runs once for each release. Its result is cached in DEBIAN_CACHE (build/debian).
# DEBIAN_MIRROR and DEBIAN_SECURITY_MIRROR select the mirrors. The default is debootstrap's mirror.
set -euo pipefail
release=$1
root=$2
cached=${DEBIAN_CACHE:-build/debian}/$release.tar

mkdir -p "$root" "${cached%/*}"
chmod 755 "$root"
if [ -e "$cached" ]; then
    tar -C "$root" -xf "$cached"
else
    "$(dirname "$0")/../../deploy/install-deps.sh" debootstrap
    echo "creating a minimal Debian $release system; this takes a few minutes"
    # debootstrap mounts /proc and /sys, and does not unmount them if it is killed.
    log=$(unshare --mount debootstrap --variant=minbase "$release" "$root" ${DEBIAN_MIRROR:+"$DEBIAN_MIRROR"} 2>&1) || {
        tail -n 5 <<<"$log" >&2
        echo "debian-root: debootstrap failed for $release; check the network, or set DEBIAN_MIRROR" >&2
        exit 1
    }
    rm -f "$root"/var/cache/apt/archives/*.deb
    tar -C "$root" --one-file-system -cf "$cached.$$" .
    mv "$cached.$$" "$cached"
fi

mirror=${DEBIAN_MIRROR:-$(awk '$1 == "deb" { print $2; exit }' "$root/etc/apt/sources.list")}
cp /etc/hosts /etc/resolv.conf "$root/etc"
apt-config dump Acquire::http Acquire::Check-Valid-Until Acquire::Check-Date >"$root/etc/apt/apt.conf.d/host"
cat >"$root/etc/apt/sources.list" <<END
deb $mirror $release main
deb ${DEBIAN_SECURITY_MIRROR:-${mirror%/}-security} $release-security main
END
