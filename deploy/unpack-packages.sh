#!/bin/sh
# Usage: unpack-packages.sh [--suite SUITE] [--arch ARCH] [--depends REGEX] DIR PACKAGE...
#
# Unpacks Debian packages into the new directory DIR, and installs nothing. This provides libraries
# for a cross build, and servers for the tests. apt verifies the download, and uses private package
# lists so that root is not needed. A PACKAGE that ends in "?" is left out if the release lacks it.
#
#   --suite SUITE    Takes the packages from this release, such as unstable, on the mirror that this
#                    machine uses, or on DEBIAN_MIRROR if that is set.
#   --arch ARCH      Takes the packages for this architecture.
#   --depends REGEX  Also unpacks the direct and indirect dependencies whose names match REGEX. Without
#                    --suite and --arch, those that are installed are left out.
#
# DIR can serve as a root directory or a sysroot, and `dpkg-query --root DIR` describes its files.
set -euf
umask 022
suite=""
arch=""
depends=""
while :; do
    case $1 in
    --suite) suite=$2 && shift 2 ;;
    --arch) arch=$2 && shift 2 ;;
    --depends) depends=$2 && shift 2 ;;
    *) break ;;
    esac
done
target=$1
shift
mkdir -p "$(dirname "$target")"
work=$(realpath "$(mktemp -d "$target.XXXXXX")")
trap 'rm -rf "$work"' EXIT
trap 'exit 1' HUP INT TERM
mkdir -p "$work/lists/partial" "$work/cache"
: >"$work/apt.conf"

private() {
    program=$1
    shift
    (cd "$work" && "$program" -qq -c "$work/apt.conf" -o Dir::State::Lists="$work/lists" \
        -o Dir::Cache="$work/cache" -o APT::Sandbox::User="$(id -un)" "$@")
}

fail() {
    echo "unpack-packages: cannot download $1; check the apt sources" >&2
    exit 1
}

[ -z "$arch" ] || cat >"$work/apt.conf" <<END
#clear APT::Architectures;
APT::Architecture "$arch";
APT::Architectures { "$arch"; };
Dir::State::Status "/dev/null";
END
private apt-get update || fail "the package lists"
if [ -n "$suite" ]; then
    # shellcheck disable=SC2016 # apt expands the variable
    mirror=${DEBIAN_MIRROR:-$(private apt-get indextargets --format '$(REPO_URI)' 'Label: Debian' | head -n 1)}
    [ -n "$mirror" ] || fail "from Debian $suite, because no source is a Debian mirror"
    echo "deb [signed-by=/usr/share/keyrings/debian-archive-keyring.gpg] $mirror $suite main" \
        >"$work/suite.list"
    cat >>"$work/apt.conf" <<END
Dir::Etc::SourceList "$work/suite.list";
Dir::Etc::SourceParts "-";
Dir::State::Status "/dev/null";
APT::Default-Release "";
APT::Get::AllowUnauthenticated "false";
Acquire::AllowInsecureRepositories "false";
Acquire::Languages "none";
END
    private apt-get update --error-on=any || fail "the package lists of Debian $suite"
fi
packages=""
for argument; do
    package=${argument%\?}
    if [ "$package" = "$argument" ] || private apt-cache pkgnames "$package" | grep -qx "$package"; then
        packages="$packages $package"
    fi
done
echo "downloading${arch:+ for $arch:}$packages" >&2
needed=""
# shellcheck disable=SC2086 # one argument for each package
if [ -n "$depends" ]; then
    plan=$(private apt-get install --simulate --no-install-recommends $packages) ||
        fail "the dependencies of$packages"
    needed=$(echo "$plan" | awk -v names="$depends" '$1 == "Inst" && $2 ~ names { print $2 }')
fi
# shellcheck disable=SC2086
private apt-get download $packages $needed || fail "${packages# }"

root=$work/root
database=$root/var/lib/dpkg
mkdir -p "$database/info" "$database/updates"
for name in bin sbin lib lib64; do
    mkdir -p "$root/usr/$name"
    ln -s "usr/$name" "$root/$name"
done
find "$work" -maxdepth 1 -name '*.deb' | while read -r file; do
    info=$database/info/$(dpkg-deb --field "$file" Package)
    dpkg-deb --fsys-tarfile "$file" | tar -C "$root" --keep-directory-symlink -xvf - >"$work/names"
    sed 's|^\./$|./.|; s|^\.||; s|/$||' "$work/names" >"$info.list"
    dpkg-deb --control "$file" "$info.control"
    printf '%s\nStatus: install ok installed\n\n' "$(cat "$info.control/control")" >>"$database/status"
done
# An absolute link would lead to this machine's own libraries.
find "$root" -lname '/*' -name '*.so*' | while read -r link; do
    ln -sfn "$(realpath -ms --relative-to="${link%/*}" "$root$(readlink "$link")")" "$link"
done
mv -T "$root" "$target"
