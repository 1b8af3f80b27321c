"""Runs containers from the project's image with runc, on a bridge network with a DNS server."""
import itertools
import json
import os
import socket
import struct
import subprocess
import threading
from pathlib import Path

from container import default_seccomp, unpack_image
from harness import DIR, cleanups, run
from hosts import create_network

GATEWAY = "192.0.2.1"
ROOT = f"{DIR}/root"
RUNC = ["runc", "--root=/run/runc"]

image = {}  # the "config" section of the image's configuration
containers = []
launching = threading.Lock()
serial_numbers = itertools.count(10)


def write(path, text):
    """Writes a file, creates its directory if necessary, and returns the path."""
    os.makedirs(os.path.dirname(path), exist_ok=True)
    with open(path, "w") as file:
        file.write(text)
    return path


def serve_dns(listener, resolve):
    """Responds to queries for A records. A name without addresses does not exist."""
    while True:
        query, client = listener.recvfrom(512)
        labels, at = [], 12
        while query[at]:
            labels.append(query[at + 1:at + 1 + query[at]].decode().lower())
            at += 1 + query[at]
        addresses = resolve(".".join(labels))
        records = [struct.pack("!HHHIH", 0xC00C, 1, 1, 0, 4) + socket.inet_aton(address)
                   for address in addresses if query[at + 1:at + 3] == b"\0\1"]
        header = struct.pack("!HHHHH", 0x8580 if addresses else 0x8583, 1, len(records), 0, 0)
        listener.sendto(query[:2] + header + query[12:at + 5] + b"".join(records), client)


def prepare(resolve):
    """Creates the network and unpacks the image. `resolve` returns the addresses of a DNS name."""
    run("mount", "-t", "tmpfs", "tmpfs", "/run")
    create_network()
    # The bridge would otherwise change its MAC address whenever a container comes or goes.
    run("ip", "link", "set", "bridge", "address", "02:00:00:00:00:01")
    image.update(unpack_image(Path(DIR))[1])
    cleanups.append(remove_containers)
    listener = socket.socket(socket.AF_INET, socket.SOCK_DGRAM)
    listener.bind((GATEWAY, 53))
    threading.Thread(target=serve_dns, args=(listener, resolve), daemon=True).start()


def remove_containers():
    """Kills all containers and removes their cgroups. No container can start afterwards."""
    launching.acquire()
    for container in containers:
        container.stop(0)


class Sandbox:
    """A network namespace with a new address, and the files that describe it to a container."""

    def __init__(self, hostname, domain="", search=()):
        number = next(serial_numbers)
        assert number < 255, "the network has no unused address"
        self.hostname, self.name, self.address = hostname, f"net{number}", f"192.0.2.{number}"
        self.dir = f"/run/sandboxes/{self.name}"
        run("ip", "netns", "add", self.name)
        run("ip", "link", "add", self.name, "type", "veth", "peer", "name", "eth0", "netns", self.name)
        run("ip", "link", "set", self.name, "master", "bridge", "up")
        for command in ("link set lo up", f"address add {self.address}/24 dev eth0", "link set eth0 up"):
            run("ip", "-netns", self.name, *command.split())
        names = f"{hostname}.{domain} {hostname}" if domain else hostname
        options = f"search {' '.join(search)}\noptions ndots:5\n" if search else ""
        self.mounts = [bind(write(f"{self.dir}/{name}", text), f"/etc/{name}", True) for name, text in (
            ("hosts", f"127.0.0.1 localhost\n{self.address} {names}\n"),
            ("resolv.conf", f"nameserver {GATEWAY}\n{options}"))]

    def remove(self):
        run("ip", "link", "delete", self.name)
        run("ip", "netns", "delete", self.name)


def bind(source, destination, is_read_only=False):
    return {"type": "bind", "source": source, "destination": destination,
            "options": ["rbind", "ro" if is_read_only else "rw"]}


def tmpfs(destination, size):
    return {"type": "tmpfs", "source": "tmpfs", "destination": destination,
            "options": ["nosuid", "nodev", "noexec", "mode=1777", f"size={size}"]}


class Container:
    """A container without capabilities, under the default seccomp profile. Its output is appended to NAME.log."""

    def __init__(self, name, sandbox, *, command, arguments, environment, user, mounts, is_read_only, memory_bytes):
        self.id = f"{name}-{os.urandom(4).hex()}"
        # As in Kubernetes and Docker, a command replaces both the entry point and its default arguments.
        arguments = command + arguments if command else image["Entrypoint"] + (arguments or image.get("Cmd") or [])
        variables = dict(entry.split("=", 1) for entry in image.get("Env", []))
        variables |= {"HOSTNAME": sandbox.hostname} | environment
        if not any(mount["destination"] == "/dev/shm" for mount in mounts):
            mounts = [tmpfs("/dev/shm", "64m"), *mounts]
        config = {
            "ociVersion": "1.0.2", "hostname": sandbox.hostname, "root": {"path": ROOT, "readonly": is_read_only},
            "process": {"args": arguments, "env": [f"{key}={value}" for key, value in variables.items()],
                        "cwd": image.get("WorkingDir") or "/", "user": user, "noNewPrivileges": True,
                        "capabilities": {}},
            "mounts": [
                {"type": "proc", "source": "proc", "destination": "/proc"},
                {"type": "tmpfs", "source": "tmpfs", "destination": "/dev", "options": ["mode=755", "size=64k"]},
                {"type": "sysfs", "source": "sysfs", "destination": "/sys", "options": ["ro"]},
                {"type": "cgroup", "source": "cgroup", "destination": "/sys/fs/cgroup", "options": ["ro"]},
                *sandbox.mounts, *mounts],
            "linux": {"cgroupsPath": self.id, "seccomp": default_seccomp(),
                      "resources": {"memory": {"limit": memory_bytes}} if memory_bytes else {},
                      "namespaces": [{"type": "network", "path": f"/run/netns/{sandbox.name}"},
                                     *({"type": kind} for kind in ("pid", "ipc", "uts", "mount"))]}}
        bundle = os.path.dirname(write(f"{sandbox.dir}/{self.id}/config.json", json.dumps(config)))
        with launching, open(f"{DIR}/{name}.log", "a") as output:
            self.process = subprocess.Popen([*RUNC, "run", f"--bundle={bundle}", self.id], stdin=subprocess.DEVNULL,
                                            stdout=output, stderr=output, start_new_session=True)
            containers.append(self)

    def is_running(self):
        return self.process.poll() is None

    def execute(self, *command, stdin=""):
        """Runs a command in the container, and returns its subprocess.CompletedProcess with bytes."""
        return subprocess.run([*RUNC, "exec", self.id, *command], input=stdin.encode(), capture_output=True,
                              check=False, timeout=60)

    def output(self, *command, stdin=""):
        """Runs a command that must succeed in the container, and returns its output."""
        result = self.execute(*command, stdin=stdin)
        assert result.returncode == 0, f"{' '.join(command)}: {result.stdout}{result.stderr}"
        return result.stdout.decode()

    def stop(self, grace_seconds):
        """Sends SIGTERM, and SIGKILL after the grace period. Returns the exit status."""
        for signal, seconds in (("TERM", grace_seconds), ("KILL", 60)):
            if seconds > 0 and self.is_running():
                # runc fails if the container has just exited, or does not exist yet.
                while self.is_running() and subprocess.run([*RUNC, "kill", self.id, signal], check=False,
                                                           capture_output=True).returncode != 0:
                    pass
                try:
                    self.process.wait(seconds)
                except subprocess.TimeoutExpired:
                    continue
        return self.process.wait()
