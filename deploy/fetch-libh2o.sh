#!/bin/sh
# Usage: fetch-libh2o.sh DIR
#
# Unpacks Debian 12's source package of libh2o into DIR, with Debian's patches applied. The Makefile
# compiles it on releases that lack the library. DIR/version holds the version of the package.
#
# apt downloads the package from the mirrors that this machine uses, with the machine's proxy
# settings, and verifies it with Debian's archive keyring. apt works on private package lists, so
# the script needs no root and changes nothing outside DIR. DIR appears only when it is complete.
#
# DEBIAN_MIRROR and DEBIAN_SECURITY_MIRROR override the machine's mirrors.
set -eu
export LC_ALL=C

SUITE=bookworm
OLDEST_VERSION=2.2.5+dfsg2-7
KEYRING=/usr/share/keyrings/debian-archive-keyring.gpg

fail() {
    echo "fetch-libh2o: $*" >&2
    exit 1
}

if ! command -v apt-get >/dev/null || ! command -v dpkg-source >/dev/null || [ ! -r $KEYRING ]; then
    fail "cannot download libh2o without apt, dpkg-dev and debian-archive-keyring; run \"make deps\""
fi

mkdir -p "$(dirname "$1")"
target=$(realpath "$1")
work=$target.partial
# Builds in different directories share DIR.
exec 9>"$target.lock"
flock 9
[ ! -e "$target/version" ] || exit 0
trap 'rm -rf "$work"' EXIT
trap 'exit 1' HUP INT TERM
rm -rf "$work"
mkdir -p "$work/lists/partial" "$work/cache" "$work/empty"
cd "$work"

# apt reads this file after the machine's configuration, which may turn off verification.
cat >apt.conf <<END
#clear APT::Update;
#clear APT::Default-Release;
APT::Get::AllowUnauthenticated "false";
Acquire::AllowInsecureRepositories "false";
Acquire::AllowWeakRepositories "false";
Acquire::AllowDowngradeToInsecureRepositories "false";
APT::Get::List-Cleanup "false";
APT::Sandbox::User "root";
Dir::Etc::SourceParts "$work/empty";
Dir::Etc::Preferences "$work/empty/preferences";
Dir::Etc::PreferencesParts "$work/empty";
Dir::State::Lists "$work/lists";
Dir::State::Status "/dev/null";
Dir::Cache "$work/cache";
END

# Usage: apt_get SOURCES_FILE ARGUMENT...
apt_get() {
    sources=$1
    shift
    apt-get -qq -c apt.conf -o Dir::Etc::SourceList="$work/$sources" "$@" >apt.log 2>&1
}

# Prints the URIs from which this machine installs the suites that match the pattern $1.
configured_mirrors() {
    # shellcheck disable=SC2016 # apt expands these variables
    apt-get indextargets --no-release-info --format '$(REPO_URI) $(RELEASE) $(COMPONENT)' |
        awk -v pattern="^($1)\$" '$2 ~ pattern && $3 == "main" && !seen[$1]++ { print $1 }'
}

# Prints why the last apt command failed, followed by apt's own messages.
explain_failure() {
    # apt calls a repository "not signed" even if the server merely rejected the request.
    if grep -qE ' (40[137]|429|5[0-9][0-9])  ' apt.log; then
        echo "the mirror or the proxy rejected the request"
    elif grep -qiE 'signature|not signed|NO_PUBKEY|NOSPLIT|NODATA' apt.log; then
        echo "the signature is not a valid signature of the Debian archive"
    elif grep -qE 'Hash Sum mismatch|unexpected size' apt.log; then
        echo "a file does not match the checksum that Debian signed"
    elif grep -qE 'is expired|not valid yet' apt.log; then
        echo "the mirror is out of date, or this machine's clock is wrong"
    elif grep -qE ' 404  |does not have a Release file|Unable to find a source|File not found' apt.log; then
        echo "the mirror does not have the source packages of Debian 12"
    else
        echo "the mirror cannot be reached"
    fi
    sed 's/^/    /' apt.log
}

# Usage: add_source SUITE VARIABLE MIRROR...
# Adds the first mirror that has a valid index of SUITE to sources.list. Repositories of other
# vendors can have the same suite names as Debian's, but fail the signature check.
add_source() {
    suite=$1 variable=$2 reasons=""
    shift 2
    for mirror; do
        echo "deb-src [signed-by=$KEYRING] $mirror $suite main" >candidate.list
        if apt_get candidate.list update --error-on=any; then
            cat candidate.list >>sources.list
            return
        fi
        reasons="$reasons
  $(echo "$mirror" | sed 's|//[^/]*@|//|'): $(explain_failure)"
    done
    fail "cannot get a verified package index of $suite, which has libh2o.$reasons
Check the apt sources and the proxy, or set $variable to the URL of another mirror. Then run make again."
}

# shellcheck disable=SC1091 # the file belongs to the system
releases="$(. /etc/os-release && echo "${VERSION_CODENAME:-$SUITE}")|(old)*stable|testing|unstable|sid"
mirrors=${DEBIAN_MIRROR:-$(configured_mirrors "$releases")}
security_mirrors=${DEBIAN_SECURITY_MIRROR:-$(configured_mirrors "($releases)-security")}
[ -n "$mirrors" ] || fail "cannot download libh2o, because the apt sources name no Debian mirror." \
    "Add a mirror to the apt sources, or set DEBIAN_MIRROR to its URL. Then run make again."

# shellcheck disable=SC2086 # the lists are meant to be split
add_source $SUITE DEBIAN_MIRROR $mirrors
if [ -n "$security_mirrors" ]; then
    # shellcheck disable=SC2086
    add_source $SUITE-security DEBIAN_SECURITY_MIRROR $security_mirrors
else
    echo "fetch-libh2o: warning: the apt sources name no security mirror, so libh2o may lack security" \
        "updates. To get them, set DEBIAN_SECURITY_MIRROR, remove $1, and run make again." >&2
fi

# apt selects the highest version, and compares each file with the checksum in the signed index.
apt_get sources.list source --download-only --only-source h2o ||
    fail "cannot download the source package h2o: $(explain_failure)
Run make again later, or set DEBIAN_MIRROR to the URL of another mirror."
version=$(sed -n 's/^Version: \([0-9].*\)/\1/p' h2o_*.dsc | head -n 1)
dpkg --compare-versions "$version" ge $OLDEST_VERSION ||
    fail "the mirror has h2o $version, but the build needs $OLDEST_VERSION or later;" \
        "set DEBIAN_MIRROR to the URL of another mirror"
dpkg-source --no-check --no-copy --extract h2o_*.dsc source >unpack.log 2>&1 ||
    fail "cannot unpack the source package h2o: $(cat unpack.log)"

echo "$version" >source/version
rm -rf "$target"
sync --file-system source
mv -T source "$target"
