#!/usr/bin/env bash
# Tests the Debian packages. Usage: package.sh METASTORE.deb METASTORE-ETCD.deb
#
# The packages must pass lintian. They are then installed, used, upgraded, removed and purged in a
# temporary overlay of this system that runs its own systemd. metastore-etcd replaces Debian's etcd.
set -euo pipefail
fail() {
    echo "package: FAIL: $*" >&2
    exit 1
}

test_lifecycle() {
    main_pid() { systemctl show --value -p MainPID metastore; }
    has_key() { [ "$(metastorectl get /kept)" = yes ]; }

    dpkg -i /input/metastore.deb
    systemctl --quiet is-enabled metastore || fail "the service is not enabled"
    [ "$(stat -c %U "/proc/$(main_pid)")" = metastore ] || fail "the service does not run as user metastore"
    metastorectl put /kept yes
    metastorectl status
    ls /usr/share/man/man1/metastore{,ctl}.1.gz /usr/share/bash-completion/completions/metastore{,ctl}
    ls -L /usr/share/zsh/vendor-completions/_metastore /usr/share/fish/vendor_completions.d/metastore{,ctl}.fish
    ls -L /usr/share/doc/metastore/{LICENSE,NOTICE,CHANGELOG.md} "$(sed -n 's|^Documentation=.*file://||p' /lib/systemd/system/metastore.service)"

    before=$(main_pid)
    echo "port = 9555" >>/etc/metastore/metastore.ini
    dpkg -i /input/metastore.deb
    [ "$(main_pid)" != "$before" ] || fail "the upgrade did not restart the service"
    has_key || fail "the key is not readable on the configured port"

    before=$(main_pid)
    dpkg --remove metastore
    [ ! -e "/proc/$before" ] || fail "the service is still running after the package was removed"
    dpkg -i /input/metastore.deb
    has_key || fail "removing the package deleted the data"

    systemctl disable --now metastore
    dpkg -i /input/metastore.deb
    [ "$(main_pid)" = 0 ] || fail "the upgrade started a disabled service"
    systemctl enable --now metastore

    dpkg --purge metastore
    leftovers=$(find /etc /var/lib /run /dev/shm /usr/lib/systemd -name '*metastore*'; sed -n /^metastore:/p /etc/{passwd,group})
    [ -z "$leftovers" ] || fail "files or accounts remain after the purge: $leftovers"
}

test_replacing_etcd() {
    etcd_pid() { systemctl show --value -p MainPID etcd; }
    client() { etcdctl --endpoints 127.0.0.1:2479 "$@"; }
    serves() {
        [ "$(cat "/proc/$(etcd_pid)/comm")" = "$1" ] && [ "$(client get --print-value-only /kept)" = yes ]
    }
    checksums() { find /etc/default/etcd /var/lib/etcd -type f -exec sha256sum {} + | sort; }

    printf '[Service]\nExecStart=/bin/sleep infinity\n' >/etc/systemd/system/etcd.service
    systemctl start etcd
    before=$(etcd_pid)
    dpkg -i /input/metastore.deb /input/metastore-etcd.deb
    dpkg -i /input/metastore-etcd.deb
    dpkg --purge metastore-etcd metastore
    [ "$(etcd_pid)" = "$before" ] || fail "the package restarted or stopped a service that is not its own"
    systemctl stop etcd
    rm /etc/systemd/system/etcd.service
    systemctl daemon-reload

    dpkg -i /input/etcd-*.deb
    echo ETCD_{LISTEN,ADVERTISE}_CLIENT_URLS=http://127.0.0.1:2479 | tr ' ' '\n' >>/etc/default/etcd
    systemctl restart etcd
    client put /kept yes
    systemctl stop etcd
    before=$(checksums)
    apt-get install -y /input/metastore.deb /input/metastore-etcd.deb
    [ "$(checksums)" = "$before" ] || fail "the installation changed etcd's data or configuration"
    systemctl --quiet is-failed etcd || fail "the service started on etcd's data"
    ! systemctl --quiet is-active metastore || fail "the installation started a second node"

    # The log has two commands, which convert the data and put it in place.
    journalctl --sync
    journalctl -o cat -u etcd | grep -E '^ *(metastorectl restore|chown) ' | sh -ex
    systemctl start etcd
    serves metastore || fail "the converted data is not served on the configured port"
    [ "$(stat -c %U "/proc/$(etcd_pid)")" = etcd ] || fail "the service does not run as user etcd"
    metastorectl status
    systemctl reload etcd

    dpkg --purge etcd-server
    systemctl --quiet is-enabled etcd || fail "purging etcd-server disabled the service"
    before=$(etcd_pid)
    dpkg -i /input/metastore.deb /input/metastore-etcd.deb
    [ "$(etcd_pid)" != "$before" ] || fail "the upgrade did not restart the service"
    serves metastore || fail "purging etcd-server deleted the data, the configuration or the user"
    ! systemctl --quiet is-active metastore || fail "the upgrade started a second node"

    systemctl stop etcd
    before=$(checksums)
    dpkg --purge metastore-etcd metastore
    [ "$(checksums)" = "$before" ] || fail "the purge changed the data or the configuration"
    [ -z "$(dpkg-divert --list '*etcd*'; find /etc/systemd -name 'etcd*')" ] || fail "the purge left a diversion or a link"

    rm -r /var/lib/etcd/default
    mv /var/lib/etcd/default.before-metastore /var/lib/etcd/default
    dpkg -i --force-confold /input/etcd-server_*.deb
    serves etcd || fail "etcd does not serve its old data"
    dpkg --purge etcd-server

    apt-get install -y /input/metastore.deb /input/metastore-etcd.deb
    etcdctl put /new yes || fail "the service does not run on a machine that never had etcd"
}

run_tests() {
    trap 'journalctl --no-pager -n 20 -u metastore -u etcd' EXIT
    # Container images use these files to prevent service starts and to omit manual pages.
    rm -f /usr/sbin/policy-rc.d /etc/dpkg/dpkg.cfg.d/*
    # Indexing the manual pages after each step would be slow.
    rm -f /var/lib/man-db/auto-update
    test_lifecycle
    test_replacing_etcd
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
    cp -a "$1" "$root/input"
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
        exec timeout --foreground -s KILL 600 unshare --mount --net --pid --ipc --uts --cgroup --kill-child "$0" --boot "$@"
    ) || echo "package: the test system exited with status $?" >&2
    [ -e "$2/upper/passed" ] || fail "$(cat "$2/upper/output")"
}

# Checks that the links between the packaged documents resolve.
check_documents() (
    unpacked=$(mktemp -d)
    trap 'rm -rf "$unpacked"' EXIT
    dpkg-deb --extract "$1" "$unpacked"
    "$(dirname "$0")/../docs/docs.py" links "$unpacked/usr/share/doc/metastore"
)

case $1 in
--live) run_tests ;;
--boot | --contain) "${1#--}" "${@:2}" ;;
*)
    lintian --allow-root --fail-on error,warning "$1" "$2"
    check_documents "$1"
    if ! unshare --mount true 2>/dev/null || [ ! -x /lib/systemd/systemd ] || [ ! -w "$(findmnt -n -f -t cgroup2 -o TARGET)" ]; then
        echo "package: lintian passed"
        echo "SKIP: installing the packages needs root, systemd and cgroup2"
        exit 0
    fi
    dir=$(mktemp -d)
    trap 'rm -rf "$dir"' EXIT
    mkdir "$dir/input" "$dir/system"
    apt-get -qq update
    (cd "$dir/input" && apt-get -qq -o APT::Sandbox::User=root download etcd-server etcd-client)
    cp "$1" "$dir/input/metastore.deb"
    cp "$2" "$dir/input/metastore-etcd.deb"
    unshare --mount "$0" --contain "$dir/input" "$dir/system"
    echo "package: lintian passed; installed, upgraded, removed and purged; replaced etcd-server"
    ;;
esac
