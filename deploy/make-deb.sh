#!/bin/sh
# Builds a Debian package from an installed tree. Usage: make-deb.sh ROOT VERSION OUTPUT.deb
#
# The packaging files are in deploy/debian/. The package depends on the libraries that the program
# links. RocksDB is loaded at run time. It is recommended if ROCKSDB_LIBRARY is set in the
# environment.
set -eu
umask 022
root=$(realpath "$1")
version=$2
output=$3
debian=$(dirname "$0")/debian
doc=$root/usr/share/doc/metastore
: "${SOURCE_DATE_EPOCH:=$(git log -1 --format=%ct 2>/dev/null || date +%s)}"
export SOURCE_DATE_EPOCH

strip --remove-section=.comment --remove-section=.note "$root/usr/bin/metastore"
install -D -m 644 "$debian/user.conf" "$root/lib/systemd/system/metastore.service.d/10-user.conf"
install -m 644 "$debian/copyright" "$doc/copyright"
ln -sf ../../common-licenses/Apache-2.0 "$doc/LICENSE" # README.md links to it
cat >"$doc/changelog" <<END
metastore ($version) unstable; urgency=medium

  * Version $version.

 -- $(sed -n 's/^Maintainer: //p' "$debian/control")  $(date -u -R -d "@$SOURCE_DATE_EPOCH")
END

install -d "$root/DEBIAN"
install -m 755 "$debian/postinst" "$debian/prerm" "$debian/postrm" "$root/DEBIAN"
echo /etc/metastore/metastore.ini >"$root/DEBIAN/conffiles"

# The dpkg tools read and write debian/ in the current directory, so they run in a temporary one.
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
install -D -m 644 -t "$work/debian" "$debian/control" "$doc/changelog"
gzip -9n "$doc/changelog" "$root"/usr/share/man/man1/*.1
rocksdb=""
if [ -n "${ROCKSDB_LIBRARY:-}" ]; then
    rocksdb=$(dpkg-query -S "*/$ROCKSDB_LIBRARY")
fi
(
    cd "$work"
    dpkg-shlibdeps "$root/usr/bin/metastore"
    dpkg-gencontrol -P"$root" -Vrocksdb:Recommends="${rocksdb%%:*}"
    cd "$root"
    find lib usr -type f -print0 | LC_ALL=C sort -z | xargs -0 md5sum >DEBIAN/md5sums
)
chmod -R u=rwX,go=rX "$root"
dpkg-deb --root-owner-group --build "$root" "$output"
