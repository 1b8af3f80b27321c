#!/bin/bash
# Usage: boot.sh FILES PROGRAM...
#
# Runs as PID 1 of new namespaces, and starts systemd on an overlay of this machine's root file
# system. The overlay also has the directory tree FILES, and the programs in /usr/local/bin. The
# journal is copied to FILES-journal.log. Kernel settings are mounted read-only.
set -eu
layers=$1.layers
root=$layers/root
mkdir "$layers"
mount -t tmpfs tmpfs "$layers"
mkdir "$layers"/{upper,work,root}
mount -t overlay overlay -o "lowerdir=/,upperdir=$layers/upper,workdir=$layers/work" "$root"
mount -t proc proc "$root/proc"
mount --bind -o ro "$root/proc/sys" "$root/proc/sys"
mount -t sysfs -o ro sysfs "$root/sys"
mount -t cgroup2 cgroup2 "$root/sys/fs/cgroup"
mount -t tmpfs -o mode=755 tmpfs "$root/dev"
cp -a /dev/{null,zero,full,random,urandom,tty} "$root/dev"
ln -s pts/ptmx "$root/dev/ptmx"
rm -rf "$root"/{etc,usr/lib}/systemd/system/*.wants "$root"/etc/{fstab,etcd,kubernetes,metastore} \
    "$root"/var/lib/{etcd,metastore}
cp -r "$1/." "$root"
mount -t tmpfs -o mode=755 tmpfs "$root/usr/local/bin"
for program in "${@:2}"; do
    touch "$root/usr/local/bin/${program##*/}"
    mount --bind -o ro "$program" "$root/usr/local/bin/${program##*/}"
done
touch "$1-journal.log" "$root/journal.log"
mount --bind "$1-journal.log" "$root/journal.log"

cd "$root/etc/systemd/system"
printf '%s\n' '[Socket]' ListenStream=22 Accept=yes >shell.socket
printf '%s\n' '[Service]' ExecStart=/bin/sh StandardInput=socket >shell@.service
printf '%s\n' '[Unit]' {Wants,After}='systemd-journald.service shell.socket' \
    '[Service]' 'ExecStart=journalctl --follow' StandardOutput=append:/journal.log >host.service
cd "$root"
pivot_root . mnt
umount -l /mnt
exec setpriv --bounding-set=-sys_time,-sys_module,-sys_rawio,-sys_boot \
    env -i container=test /lib/systemd/systemd --unit=host.service
