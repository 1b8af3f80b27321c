#!/usr/bin/env bash
# The life of the Debian package: package.sh PACKAGE.deb
# lintian has nothing to say; then it is installed, used, upgraded, removed and purged under a systemd
# of its own, in an overlay of this system that is thrown away.
set -euo pipefail
fail() {
    echo "package: FAIL: $*" >&2
    exit 1
}

live() {
    main_pid() { systemctl show --value -p MainPID metastore; }
    has_key() { [ "$(metastorectl get /kept)" = yes ]; }
    trap 'journalctl --no-pager -n 20 -u metastore' EXIT
    rm -f /usr/sbin/policy-rc.d /etc/dpkg/dpkg.cfg.d/* # containers start no services and keep no manuals

    dpkg -i /package.deb
    systemctl --quiet is-enabled metastore || fail "not enabled"
    [ "$(stat -c %U "/proc/$(main_pid)")" = metastore ] || fail "does not run as its user"
    metastorectl put /kept yes
    metastorectl status
    ls /usr/share/man/man1/metastore{,ctl}.1.gz /usr/share/bash-completion/completions/metastore{,ctl}

    before=$(main_pid)
    echo "port = 9555" >>/etc/metastore/metastore.ini
    dpkg -i /package.deb
    [ "$(main_pid)" != "$before" ] || fail "an upgrade does not restart it"
    has_key || fail "not found at the port of its configuration"

    before=$(main_pid)
    dpkg --remove metastore
    [ ! -e "/proc/$before" ] || fail "runs on after its removal"
    dpkg -i /package.deb
    has_key || fail "a removal has cost the data"

    systemctl disable --now metastore
    dpkg -i /package.deb
    [ "$(main_pid)" = 0 ] || fail "an upgrade starts what was disabled"
    systemctl enable --now metastore

    dpkg --purge metastore
    left=$(find /etc /var/lib /run /dev/shm /usr/lib/systemd -name '*metastore*'; sed -n /^metastore:/p /etc/{passwd,group})
    [ -z "$left" ] || fail "left by the purge: $left"
    trap - EXIT
    touch /passed
}

# As process 1 of new namespaces. Only the journal and the test are started, and the kernel's settings are read-only.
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
StandardOutput=file:/said
END
    cd "$root"
    pivot_root . mnt
    umount -l /mnt
    exec setpriv --bounding-set=-sys_time,-sys_module,-sys_rawio,-sys_boot \
        env -i container=test /lib/systemd/systemd --unit=package-test.service
}

# In a mount namespace, with a directory to work in.
contain() {
    mount -t tmpfs tmpfs "$2"
    group=$(findmnt -n -f -t cgroup2 -o TARGET)$(sed -n 's/^0:://p' /proc/self/cgroup)/package-test-$$
    mkdir "$group"
    trap 'find "$group" -depth -type d -delete' EXIT
    (
        echo 0 >"$group/cgroup.procs"
        exec timeout --foreground -s KILL 80 unshare --mount --net --pid --ipc --uts --cgroup --kill-child "$0" --boot "$@"
    ) || echo "package: the system has ended with status $?" >&2
    [ -e "$2/upper/passed" ] || fail "$(cat "$2/upper/said")"
}

case $1 in
--live | --boot | --contain) "${1#--}" "${@:2}" ;;
*)
    lintian --allow-root --fail-on error,warning "$1"
    if ! unshare --mount true 2>/dev/null || [ ! -x /lib/systemd/systemd ] || [ ! -w "$(findmnt -n -f -t cgroup2 -o TARGET)" ]; then
        echo "package: lintian is content; the rest skipped: needs root, systemd and cgroup2"
        exit 0
    fi
    dir=$(mktemp -d)
    trap 'rmdir "$dir"' EXIT
    unshare --mount "$0" --contain "$1" "$dir"
    echo "package: lintian is content; installed, upgraded, removed and purged"
    ;;
esac
