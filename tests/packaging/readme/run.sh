#!/usr/bin/env bash
# Runs the commands of README.md and the tutorial as a new user of a minimal Debian system.
# Usage: run.sh RELEASE...
#
# The test uses a clone of HEAD, and needs the ports that those pages use. tests/packaging/debian-root.sh
# creates the system for each RELEASE.
set -euo pipefail

if [ $$ -ne 1 ]; then
    if ! unshare --mount --pid --fork true 2>/dev/null; then
        echo "SKIP: needs root and mount namespaces"
        exit 0
    fi
    deploy/install-deps.sh git python3
    roots=$(mktemp -d)
    trap 'rm -rf --one-file-system "$roots"' EXIT
    for release; do
        echo "== $release"
        tests/packaging/debian-root.sh "$release" "$roots/$release"
        # The namespaces ensure that no mount or process outlives the test.
        unshare --mount --pid --kill-child "$0" "$roots/$release"
    done
    exit
fi

root=$1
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
tests/packaging/readme/follow.py "$root" README.md deploy/docs/tutorial.md
