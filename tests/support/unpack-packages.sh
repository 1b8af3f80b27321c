#!/bin/sh
# Usage: unpack-packages.sh [--unstable] [--depends REGEX] DIR PACKAGE...
#
# Unpacks Debian packages into the new directory DIR. Tests use this for servers, because installing
# their packages would start a system service. apt verifies the download, and uses private package
# lists so that root is not needed. A PACKAGE that ends in "?" is left out if this release lacks it.
#
#   --unstable       Takes the packages from Debian unstable, on the mirror that this machine uses,
#                    or on DEBIAN_MIRROR if that is set.
#   --depends REGEX  Also unpacks the direct and indirect dependencies whose names match REGEX.
set -euf
unstable=false
depends=""
while :; do
    case $1 in
    --unstable) unstable=true && shift ;;
    --depends) depends=$2 && shift 2 ;;
    *) break ;;
    esac
done
target=$1
shift
mkdir -p "$(dirname "$target")"
work=$(realpath "$(mktemp -d "$target.XXXXXX")")
trap 'rm -rf "$work"' EXIT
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

private apt-get update || fail "the package lists"
if $unstable; then
    # shellcheck disable=SC2016 # apt expands the variable
    mirror=${DEBIAN_MIRROR:-$(private apt-get indextargets --format '$(REPO_URI)' 'Label: Debian' | head -n 1)}
    [ -n "$mirror" ] || fail "from Debian unstable, because no source is a Debian mirror"
    echo "deb [signed-by=/usr/share/keyrings/debian-archive-keyring.gpg] $mirror unstable main" \
        >"$work/unstable.list"
    cat >"$work/apt.conf" <<END
Dir::Etc::SourceList "$work/unstable.list";
Dir::Etc::SourceParts "-";
Dir::State::Status "/dev/null";
APT::Default-Release "";
APT::Get::AllowUnauthenticated "false";
Acquire::AllowInsecureRepositories "false";
Acquire::Languages "none";
END
    private apt-get update --error-on=any || fail "the package lists of Debian unstable"
fi
for argument; do
    package=${argument%\?}
    if [ "$package" != "$argument" ] && ! private apt-cache pkgnames "$package" | grep -qx "$package"; then
        continue
    fi
    echo "downloading $package" >&2
    needed=""
    if [ -n "$depends" ]; then
        plan=$(private apt-get install --simulate --no-install-recommends "$package") ||
            fail "the dependencies of $package"
        needed=$(echo "$plan" | awk -v names="$depends" '$1 == "Inst" && $2 ~ names { print $2 }')
    fi
    # shellcheck disable=SC2086 # one argument for each dependency
    private apt-get download "$package" $needed || fail "$package"
done
find "$work" -maxdepth 1 -name '*.deb' | while read -r file; do
    dpkg-deb --extract "$file" "$work/root"
done
mv -T "$work/root" "$target"
