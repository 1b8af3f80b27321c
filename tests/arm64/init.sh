#!/busybox sh
# The first process of the emulated machine. It mounts what machine.py provides, and then runs a
# shell on the second console.
set -e
/busybox mkdir -p /bin /proc /root
/busybox mount -t proc proc /proc
/busybox --install -s /bin
for module in /modules/*; do
    insmod "$module"
done
mount -t devtmpfs dev /dev
mount -t ext4 /dev/vda /root
cd /root
mkdir -p dev proc sys tmp source shared usr/local/busybox
chmod 1777 tmp
mount -t devtmpfs dev dev
mkdir dev/shm dev/pts
ln -s /proc/self/fd dev/fd
mount -t tmpfs shm dev/shm
mount -t devpts pts dev/pts
mount -t proc proc proc
mount -t sysfs sys sys
mount -t 9p -o trans=virtio,msize=512000,cache=loose,ro source source
mount -t 9p -o trans=virtio,msize=512000 shared shared
printf '%s\n' root:x:0:0::/:/bin/sh nobody:x:65534:65534::/:/bin/false >etc/passwd
printf '%s\n' root:x:0: nogroup:x:65534: >etc/group
printf '%s\n' '127.0.0.1 localhost' '::1 localhost' >etc/hosts
chroot . /usr/bin/busybox --install -s /usr/local/busybox
hostname localhost
ip link set lo up
ip link set eth0 up
ip address add 10.0.2.15/24 dev eth0

exec </dev/hvc0 >/dev/hvc0 2>&1
stty raw -echo
echo "exit status of the command: 0"
exec switch_root /root /usr/bin/env PATH=/usr/bin:/usr/local/busybox sh -c 'cd /source && cat | sh 2>&1 | cat'
