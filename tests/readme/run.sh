#!/usr/bin/env bash
# Follows README.md as a new user of a fresh Debian 12, in a clone of what is committed: run.sh BUILD
# It needs the ports that the README names. The untouched Debian is kept in BUILD; MIRROR says where it comes from.
set -euo pipefail
fresh=$1/readme/debian.tar

if [ $$ -ne 1 ]; then
    if ! unshare --mount --pid --fork true 2>/dev/null; then
        echo "skipped: needs root"
        exit 0
    fi
    deploy/install-deps.sh debootstrap git python3
    root=$(mktemp -d)
    trap 'rm -rf --one-file-system "$root"' EXIT
    # Mounts and processes end with the namespaces.
    unshare --mount --pid --kill-child "$0" "$1" "$root"
    exit
fi

root=$2
chmod 755 "$root"
if [ -e "$fresh" ]; then
    tar -C "$root" -xf "$fresh"
else
    echo "making a fresh Debian 12, which takes some minutes"
    debootstrap --variant=minbase bookworm "$root" ${MIRROR:+"$MIRROR"} >/dev/null
    mkdir -p "${fresh%/*}"
    tar -C "$root" --one-file-system -cf "$fresh.new" .
    mv "$fresh.new" "$fresh"
fi
cp /etc/hosts /etc/resolv.conf "$root/etc"
apt-config dump Acquire::http >"$root/etc/apt/apt.conf.d/proxy"
mount -t proc proc "$root/proc"
mount --rbind /dev "$root/dev"
mount -t tmpfs tmpfs "$root/dev/shm"
git bundle create --quiet "$root/metastore.bundle" HEAD
echo "giving it a user, with sudo, git, make and curl"
env -i PATH=/usr/sbin:/usr/bin chroot "$root" sh -ec '
    apt-get -qq update
    DEBIAN_FRONTEND=noninteractive apt-get -qq install -y sudo git make curl
    useradd --create-home stranger
    echo no-progress-meter >/home/stranger/.curlrc # as on a terminal
    echo "stranger ALL=(ALL) NOPASSWD: ALL" >/etc/sudoers.d/stranger' >/dev/null
tests/readme/follow.py README.md "$root"
