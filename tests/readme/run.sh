#!/usr/bin/env bash
# Runs the commands of README.md as a new user of a minimal Debian 12. Usage: run.sh BUILD
#
# The test uses a clone of HEAD, and needs the ports that README.md uses. The Debian base system is
# cached in BUILD. MIRROR selects the Debian mirror.
set -euo pipefail
base=$1/readme/debian.tar

if [ $$ -ne 1 ]; then
    if ! unshare --mount --pid --fork true 2>/dev/null; then
        echo "SKIP: needs root and mount namespaces"
        exit 0
    fi
    deploy/install-deps.sh debootstrap git python3
    root=$(mktemp -d)
    trap 'rm -rf --one-file-system "$root"' EXIT
    # The namespaces ensure that no mount or process outlives the test.
    unshare --mount --pid --kill-child "$0" "$1" "$root"
    exit
fi

root=$2
chmod 755 "$root"
if [ -e "$base" ]; then
    tar -C "$root" -xf "$base"
else
    echo "creating a Debian 12 base system; this takes a few minutes"
    debootstrap --variant=minbase bookworm "$root" ${MIRROR:+"$MIRROR"} >/dev/null
    mkdir -p "${base%/*}"
    tar -C "$root" --one-file-system -cf "$base.new" .
    mv "$base.new" "$base"
fi
cp /etc/hosts /etc/resolv.conf "$root/etc"
apt-config dump Acquire::http >"$root/etc/apt/apt.conf.d/proxy"
mount -t proc proc "$root/proc"
mount --rbind /dev "$root/dev"
mount -t tmpfs tmpfs "$root/dev/shm"
git bundle create --quiet "$root/metastore.bundle" HEAD
echo "adding a user, and installing sudo, git, make and curl"
env -i PATH=/usr/sbin:/usr/bin chroot "$root" sh -ec '
    apt-get -qq update
    DEBIAN_FRONTEND=noninteractive apt-get -qq install -y sudo git make curl
    useradd --create-home tester
    echo no-progress-meter >/home/tester/.curlrc # curl prints no progress meter on a terminal
    echo "tester ALL=(ALL) NOPASSWD: ALL" >/etc/sudoers.d/tester' >/dev/null
tests/readme/follow.py README.md "$root"
