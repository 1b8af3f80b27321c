#!/bin/sh
# Usage: unpack-packages.sh DIR PACKAGE...
#
# Unpacks Debian packages into the new directory DIR. Tests use this for servers, because installing
# their packages would start a system service. apt verifies the download, and uses private package
# lists so that root is not needed. A PACKAGE that ends in "?" is left out if this release lacks it.
set -euf
target=$1
shift
mkdir -p "$(dirname "$target")"
work=$(realpath "$(mktemp -d "$target.XXXXXX")")
trap 'rm -rf "$work"' EXIT
mkdir -p "$work/lists/partial" "$work/cache"

private() {
    program=$1
    shift
    (cd "$work" && "$program" -qq -o Dir::State::Lists="$work/lists" -o Dir::Cache="$work/cache" \
        -o APT::Sandbox::User="$(id -un)" "$@")
}

fail() {
    echo "unpack-packages: cannot download $1; check the apt sources" >&2
    exit 1
}

private apt-get update || fail "the package lists"
for argument; do
    package=${argument%\?}
    if [ "$package" != "$argument" ] && ! private apt-cache pkgnames "$package" | grep -qx "$package"; then
        continue
    fi
    echo "downloading $package" >&2
    private apt-get download "$package" || fail "$package"
done
find "$work" -maxdepth 1 -name '*.deb' | while read -r file; do
    dpkg-deb --extract "$file" "$work/root"
done
mv -T "$work/root" "$target"
