#!/bin/sh
# Builds the Debian packages metastore and metastore-etcd.
# Usage: make-deb.sh ROOT VERSION OUTPUT-DIR [LIBH2O-SOURCE]
#
# ROOT is an installed tree, and the packaging files are in deploy/debian/. metastore depends on the
# libraries that the program links. RocksDB is loaded at run time. It is recommended if
# ROCKSDB_LIBRARY is set in the environment. LIBH2O-SOURCE is given if libh2o is linked statically.
# SOURCE_DATE_EPOCH in the environment becomes the time of every file. DEB_HOST_ARCH is the
# architecture of the program. In a cross build, SYSROOT holds its libraries.
set -eu
umask 022
root=$(realpath "$1")
version=$2
output=$(realpath "$3")
libh2o=${4:-}
debian=$(dirname "$(realpath "$0")")/debian
units=$(cd "$root" && find . -path '*/systemd/system')

# The dpkg tools read and write debian/ in the current directory, so they run in a temporary one.
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
install -D -m 644 -t "$work/debian" "$debian/control"
cat >"$work/debian/changelog" <<END
metastore ($version) unstable; urgency=medium

  * Version $version.

 -- $(sed -n 's/^Maintainer: //p' "$debian/control")  $(date -u -R -d "@$SOURCE_DATE_EPOCH")
END

# Usage: build_package NAME TREE [OPTION OF dpkg-gencontrol]...
build_package() (
    name=$1
    tree=$2
    shift 2
    install -D -m 644 -t "$tree/usr/share/doc/$name" "$debian/copyright"
    gzip -9n <"$work/debian/changelog" >"$tree/usr/share/doc/$name/changelog.gz"
    for script in "$debian/$name".p*; do
        install -D -m 755 "$script" "$tree/DEBIAN/${script##*.}"
    done
    cd "$work"
    dpkg-gencontrol -p"$name" -P"$tree" "$@"
    cd "$tree"
    find . -path ./DEBIAN -prune -o -path ./etc -prune -o -type f -printf '%P\0' |
        LC_ALL=C sort -z | xargs -0 md5sum >DEBIAN/md5sums
    chmod -R u=rwX,go=rX,a-s .
    find . -exec touch --no-dereference --date="@$SOURCE_DATE_EPOCH" {} +
    dpkg-deb --root-owner-group -Zxz --build . "$output" >/dev/null
)

triplet=$(dpkg-architecture -a"$DEB_HOST_ARCH" -qDEB_HOST_MULTIARCH 2>/dev/null)
"$triplet-strip" --remove-section=.comment --remove-section=.note "$root/usr/bin/metastore"
gzip -9n "$root"/usr/share/man/man1/*.1
install -D -m 644 "$debian/user.conf" "$root/$units/metastore.service.d/10-user.conf"
ln -sf ../../common-licenses/Apache-2.0 "$root/usr/share/doc/metastore/LICENSE" # README.md links to it
if [ -n "$libh2o" ]; then
    install -D -m 644 -t "$root/usr/share/doc/metastore/licenses/h2o" "$libh2o/debian/copyright"
fi
install -d "$root/DEBIAN"
echo /etc/metastore/metastore.ini >"$root/DEBIAN/conffiles"
rocksdb=""
if [ -n "${ROCKSDB_LIBRARY:-}" ]; then
    rocksdb=$(dpkg-query --admindir="${SYSROOT:-}/var/lib/dpkg" -S "*/$ROCKSDB_LIBRARY")
fi
if [ -n "${SYSROOT:-}" ]; then
    # dpkg-shlibdeps knows only installed libraries, and those of a package that is being built.
    mkdir -p "$work/debian/sysroot/DEBIAN" "$work/debian/sysroot/usr/lib"
    cp -P "$SYSROOT/usr/lib/$triplet"/*.so.* "$work/debian/sysroot/usr/lib"
    for kind in shlibs symbols; do
        cat "$SYSROOT"/var/lib/dpkg/info/*.control/$kind >"$work/debian/sysroot/DEBIAN/$kind"
    done
fi
(cd "$work" && dpkg-shlibdeps ${SYSROOT:+-Sdebian/sysroot} "$root/usr/bin/metastore")
build_package metastore "$root" -Vrocksdb:Recommends="${rocksdb%%:*}"

rm "$work/debian/substvars"
install -D -m 644 -t "$work/etcd/$units" "$debian/etcd.service"
install -D -m 644 "$debian/metastore-etcd.lintian-overrides" "$work/etcd/usr/share/lintian/overrides/metastore-etcd"
install -d "$work/etcd/usr/bin" "$work/etcd/usr/share/man/man1"
ln -s metastore "$work/etcd/usr/bin/etcd"
ln -s metastore.1.gz "$work/etcd/usr/share/man/man1/etcd.1.gz"
build_package metastore-etcd "$work/etcd"
