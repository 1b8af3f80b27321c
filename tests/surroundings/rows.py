"""The surroundings. Each row is a function that prepares them for a Cluster, in namespaces of its own."""
import contextlib
import itertools
import os
import pathlib
import socket
import struct
import subprocess
import threading
import time

from scenario import CLIENT_PORT, LIMIT_S

VOLUME_MB = 400
PROXY_PORT, HTTP_PROXY_PORT = 3000, 3001


def run(*command):
    subprocess.run(command, check=True, stdout=subprocess.DEVNULL)


def await_true(condition):
    deadline = time.monotonic() + LIMIT_S
    while not condition():
        assert time.monotonic() < deadline, "the surroundings are not ready"
        time.sleep(0.05)


# ---- file systems ----

def use_up_blocks(directory):
    # Delayed allocation gives some space back at each sync.
    for number, size in enumerate(("1M", "64k", "4k", "4k")):
        subprocess.run(["dd", "if=/dev/zero", f"of={directory}/{number}", f"bs={size}"], capture_output=True, check=False)
        run("sync", "-f", directory)


def use_up_inodes(directory):
    with contextlib.suppress(OSError):
        for number in itertools.count():
            (directory / str(number)).touch()


def mount(cluster, *arguments, use_up=use_up_blocks, target=None):
    run("mount", *arguments, target or cluster.volume)
    cluster.use_up_volume = use_up


def disk(cluster, kind, *options, target=None):
    image = cluster.directory / "image"
    run("truncate", "-s", f"{VOLUME_MB}M", image)
    run(f"mkfs.{kind}", "-q", *options, image)
    mount(cluster, "-o", "loop", image, target=target)


def btrfs_with_snapshot(cluster):
    """After a snapshot, every overwrite needs space, as it always does on ZFS."""
    def use_up(directory):
        run("btrfs", "subvolume", "snapshot", "-r", cluster.volume, cluster.volume / "frozen")
        use_up_blocks(directory)

    disk(cluster, "btrfs")
    cluster.use_up_volume = use_up


def backing_directory(cluster):
    below = cluster.directory / "below"
    below.mkdir()
    disk(cluster, "ext4", "-m", "0", target=below)
    for name in "lower", "upper", "work":
        (below / name).mkdir()
    return below


def overlay(cluster):
    below = backing_directory(cluster)
    mount(cluster, "-t", "overlay", "-o", f"lowerdir={below}/lower,upperdir={below}/upper,workdir={below}/work", "overlay")


def fuse(cluster, *command):
    cluster.spawn(*command, cluster.share, log="fuse")
    await_true(lambda: os.path.ismount(cluster.share))


def bindfs(cluster):
    fuse(cluster, "bindfs", "-f", "--chmod-deny", backing_directory(cluster) / "upper")


def rclone(cluster, cache_mode="full"):
    """This mount has no sockets, links, preallocation or rename flags."""
    (cluster.directory / "source").mkdir()
    fuse(cluster, os.environ["RCLONE"], "mount", "--config=", f"--vfs-cache-mode={cache_mode}", "--vfs-write-back=1h",
         f"--cache-dir={cluster.directory}/cache", cluster.directory / "source")


def bucket(cluster):
    """By default, rclone cannot read a file while it is written. Only backups fit there."""
    cluster.share = cluster.directory / "share"
    cluster.share.mkdir()
    rclone(cluster, "off")


# ---- limits and networks ----

def limits(cluster, *options):
    cluster.wrap_member = lambda _: ["prlimit", *options]


def distance(cluster, round_trip_ms):
    """Three members and the client are each in a zone of their own."""
    emulator = cluster.spawn(pathlib.Path(cluster.program).with_name("link-emulator"), *"1234", log="emulator",
                             stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True, bufsize=1)
    assert emulator.stdout.readline().strip() == "ok"
    for first, second in itertools.combinations("1234", 2):
        print("link", first, second, round_trip_ms, 0, 1000, file=emulator.stdin)
        assert emulator.stdout.readline().startswith("ok")
    cluster.addresses = [f"10.77.0.{number}" for number in (1, 2, 3)]
    cluster.wrap_member = lambda number: ["nsenter", f"--net=/proc/{emulator.pid}/fd/{101 + number}"]
    cluster.wrap_client = cluster.wrap_member(3)


def serve_names(address, delay_s):
    """Resolves mN.test to 127.0.0.(N + 1). delay_s() takes the type of a query, and returns None to drop it."""
    def respond(query, client):
        end = query.index(b"\0", 12) + 5
        kind, = struct.unpack_from("!H", query, end - 4)
        if (delay := delay_s(kind)) is not None:
            time.sleep(delay)
            record = struct.pack("!3HIH4B", 0xc00c, 1, 1, 0, 4, 127, 0, 0, int(query[14:15]) + 1) * (kind == 1)
            server.sendto(query[:2] + struct.pack("!5H", 0x8580, 1, kind == 1, 0, 0) + query[12:end] + record, client)

    def listen():
        while True:
            threading.Thread(target=respond, args=server.recvfrom(512), daemon=True).start()

    server = socket.socket(socket.AF_INET, socket.SOCK_DGRAM)
    server.bind((address, 53))
    threading.Thread(target=listen, daemon=True).start()


def name_servers(cluster, *delays):
    for number, delay_s in enumerate(delays):
        serve_names(f"127.0.1.{number + 1}", delay_s)
    settings = cluster.directory / "resolv.conf"
    settings.write_text("".join(f"nameserver 127.0.1.{number + 1}\n" for number in range(len(delays))))
    run("mount", "--bind", settings, "/etc/resolv.conf")
    cluster.addresses = [f"127.0.0.{number + 1}" for number in range(3)]
    cluster.peer_hosts = [f"m{number}.test" for number in range(3)]


# ---- proxies ----

def proxy(cluster, settings, *command):
    (cluster.directory / "proxy.conf").write_text(settings)
    cluster.spawn(*command, cluster.directory / "proxy.conf", log="proxy")
    cluster.endpoint, cluster.http_endpoint = f"127.0.0.1:{PROXY_PORT}", f"127.0.0.1:{HTTP_PROXY_PORT}"


def nginx(cluster):
    paths = "".join(f"{name}_temp_path {cluster.directory}/{name};"
                    for name in ("client_body", "proxy", "fastcgi", "uwsgi", "scgi"))
    proxy(cluster, f"""daemon off; user root; pid {cluster.directory}/nginx.pid; events {{}}
        http {{
            access_log off; client_max_body_size 0; {paths}
            server {{ listen {PROXY_PORT} http2; location / {{ grpc_pass 127.0.0.1:{CLIENT_PORT}; }} }}
            server {{ listen {HTTP_PROXY_PORT}; location / {{ proxy_pass http://127.0.0.1:{CLIENT_PORT}; }} }}
        }}""", "/usr/sbin/nginx", "-e", "stderr", "-c")


def haproxy(cluster):
    """`option httpchk` sends HTTP/1.0 without a Host header. /version does not fail during the quota's alarm."""
    proxy(cluster, f"""defaults
            mode http
            timeout connect 5s
            timeout client 1m
            timeout server 1m
            option httpchk GET /version
            default-server check inter 200ms
        listen grpc
            bind :{PROXY_PORT} proto h2
            server member 127.0.0.1:{CLIENT_PORT} proto h2 check-proto h1
        listen json
            bind :{HTTP_PROXY_PORT}
            server member 127.0.0.1:{CLIENT_PORT}
""", "/usr/sbin/haproxy", "-f")


def row(function, *arguments, **options):
    return lambda cluster: function(cluster, *arguments, **options)


# The slowest rows are last.
ROWS = {
    "ext4": row(disk, "ext4", "-m", "0"),
    "XFS": row(disk, "xfs"),
    "btrfs": row(disk, "btrfs"),
    "btrfs with a snapshot": btrfs_with_snapshot,
    "tmpfs": row(mount, "-t", "tmpfs", "-o", f"size={VOLUME_MB}m", "volume"),
    "tmpfs with few inodes": row(mount, "-t", "tmpfs", "-o", "nr_inodes=200", "volume", use_up=use_up_inodes),
    "ramfs": row(mount, "-t", "ramfs", "volume", use_up=None),
    "overlayfs": overlay,
    "FUSE without chmod": bindfs,
    "FUSE without sockets": rclone,
    "backups on FUSE without a cache": bucket,
    "256 open files": row(limits, "--nofile=256"),
    "files of 70 MB": row(limits, "--fsize=70000000"),
    "4 GB of address space": row(limits, "--as=4000000000"),
    "small stacks, no locked memory": row(limits, "--stack=524288", "--memlock=0"),
    "nginx": nginx,
    "HAProxy": haproxy,
    "round trip of 0 ms": row(distance, 0),
    "round trip of 80 ms": row(distance, 80),
    "round trip of 300 ms": row(distance, 300),
    "slow name server": row(name_servers, lambda _: 2),
    "first name server is dead": row(name_servers, lambda _: None, lambda _: 0),
    "name server drops AAAA": row(name_servers, lambda kind: 0 if kind == 1 else None),
}
