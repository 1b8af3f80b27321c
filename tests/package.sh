#!/usr/bin/env bash
# Tests the Debian package. Usage: package.sh PACKAGE.deb
#
# The package must pass lintian. It is then installed, used, upgraded, removed and purged in a
# temporary overlay of this system that runs its own systemd.
set -euo pipefail
fail() {
    echo "package: FAIL: $*" >&2
    exit 1
}

test_lifecycle() {
    main_pid() { systemctl show --value -p MainPID metastore; }
    has_key() { [ "$(metastorectl get /kept)" = yes ]; }
    trap 'journalctl --no-pager -n 20 -u metastore' EXIT
    # Container images use these files to prevent service starts and to omit manual pages.
    rm -f /usr/sbin/policy-rc.d /etc/dpkg/dpkg.cfg.d/*

    dpkg -i /package.deb
    systemctl --quiet is-enabled metastore || fail "the service is not enabled"
    [ "$(stat -c %U "/proc/$(main_pid)")" = metastore ] || fail "the service does not run as user metastore"
    metastorectl put /kept yes
    metastorectl status
    ls /usr/share/man/man1/metastore{,ctl}.1.gz /usr/share/bash-completion/completions/metastore{,ctl}
    ls -L /usr/share/doc/metastore/{LICENSE,NOTICE,CHANGELOG.md} "$(sed -n 's|^Documentation=.*file://||p' /lib/systemd/system/metastore.service)"

    before=$(main_pid)
    echo "port = 9555" >>/etc/metastore/metastore.ini
    dpkg -i /package.deb
    [ "$(main_pid)" != "$before" ] || fail "the upgrade did not restart the service"
    has_key || fail "the key is not readable on the configured port"

    before=$(main_pid)
    dpkg --remove metastore
    [ ! -e "/proc/$before" ] || fail "the service is still running after the package was removed"
    dpkg -i /package.deb
    has_key || fail "removing the package deleted the data"

    systemctl disable --now metastore
    dpkg -i /package.deb
    [ "$(main_pid)" = 0 ] || fail "the upgrade started a disabled service"
    systemctl enable --now metastore

    dpkg --purge metastore
    leftovers=$(find /etc /var/lib /run /dev/shm /usr/lib/systemd -name '*metastore*'; sed -n /^metastore:/p /etc/{passwd,group})
    [ -z "$leftovers" ] || fail "files or accounts remain after the purge: $leftovers"
    trap - EXIT
    touch /passed
}

# Runs as PID 1 of new namespaces and starts systemd with only the journal and the test service.
# Kernel settings are mounted read-only.
boot() {
    local root=$2/root
    mkdir "$2"/{upper,work,root}
    mount -t overlay overlay -o "lowerdir=/,upperdir=$2/upper,workdir=$2/work" "$root"
    mount -t proc proc "$root/proc"
    mount --bind -o ro "$root/proc/sys" "$root/proc/sys"
    mount -t sysfs -o ro sysfs "$root/sys"
    mount -t cgroup2 cgroup2 "$root/sys/fs/cgroup"
    mount -t tmpfs -o mode=755 tmpfs "$root/dev"
    cp -a /dev/{null,zero,full,random,urandom,tty} "$root/dev"
    ln -s pts/ptmx "$root/dev/ptmx"
    cp "$1" "$root/package.deb"
    cp "$0" "$root/package.sh"
    rm -rf "$root"/{etc,usr/lib}/systemd/system/*.wants "$root/etc/fstab"
    cat >"$root/etc/systemd/system/package-test.service" <<END
[Unit]
Wants=systemd-journald.service
SuccessAction=exit-force
FailureAction=exit-force
[Service]
ExecStart=/package.sh --live
StandardOutput=file:/output
END
    cd "$root"
    pivot_root . mnt
    umount -l /mnt
    exec setpriv --bounding-set=-sys_time,-sys_module,-sys_rawio,-sys_boot \
        env -i container=test /lib/systemd/systemd --unit=package-test.service
}

# Runs in a mount namespace. Boots the overlay in its own cgroup, with $2 as the working directory.
contain() {
    mount -t tmpfs tmpfs "$2"
    group=$(findmnt -n -f -t cgroup2 -o TARGET)$(sed -n 's/^0:://p' /proc/self/cgroup)/package-test-$$
    mkdir "$group"
    trap 'find "$group" -depth -type d -delete' EXIT
    (
        echo 0 >"$group/cgroup.procs"
        exec timeout --foreground -s KILL 80 unshare --mount --net --pid --ipc --uts --cgroup --kill-child "$0" --boot "$@"
    ) || echo "package: the test system exited with status $?" >&2
    [ -e "$2/upper/passed" ] || fail "$(cat "$2/upper/output")"
}

# Checks that the links between the packaged documents resolve.
check_documents() (
    unpacked=$(mktemp -d)
    trap 'rm -rf "$unpacked"' EXIT
    dpkg-deb --extract "$1" "$unpacked"
    "$(dirname "$0")/docs/docs.py" links "$unpacked/usr/share/doc/metastore"
)

case $1 in
--live) test_lifecycle ;;
--boot | --contain) "${1#--}" "${@:2}" ;;
*)
    lintian --allow-root --fail-on error,warning "$1"
    check_documents "$1"
    if ! unshare --mount true 2>/dev/null || [ ! -x /lib/systemd/systemd ] || [ ! -w "$(findmnt -n -f -t cgroup2 -o TARGET)" ]; then
        echo "package: lintian passed"
        echo "SKIP: installing the package needs root, systemd and cgroup2"
        exit 0
    fi
    dir=$(mktemp -d)
    trap 'rmdir "$dir"' EXIT
    unshare --mount "$0" --contain "$1" "$dir"
    echo "package: lintian passed; installed, upgraded, removed and purged"
    ;;
esac
