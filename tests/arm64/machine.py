"""An arm64 machine under QEMU, with a Debian kernel and an ext4 disk.

The machine's working directory is the source tree, which it cannot change. GUEST_FILES names the
unpacked packages of its root directory and its kernels.
"""
import contextlib
import lzma
import os
import re
import select
import shlex
import shutil
import subprocess
import tempfile
from pathlib import Path

FILES = Path(os.environ["GUEST_FILES"]).resolve()
MODULES = ("virtio_pci", "virtio_blk", "virtio_net", "virtio_console", "9pnet_virtio", "9p", "crc32c_generic", "ext4")
# The addresses in QEMU's user network.
GUEST, HOST = "10.0.2.15", "10.0.2.2"
STATUS = "exit status of the command: "
SILENCE_MAX_S = 1800


def on_host(*command, **options):
    return subprocess.check_output(command, env=os.environ | {"PATH": os.environ["PATH"] + ":/usr/sbin"}, **options)


def write_initrd(version, directory):
    """Returns the path of an initial RAM disk with init.sh and the modules, in the order of their dependencies."""
    kernels, root = FILES / "kernels", directory / "initrd"
    (root / "modules").mkdir(parents=True)
    shutil.copy(FILES / "root/bin/busybox", root)
    shutil.copy(Path(__file__).with_name("init.sh"), root / "init")
    if not (kernels / "lib/modules" / version / "modules.dep.bin").exists():
        on_host("depmod", "--basedir", kernels, version)
    plan = on_host("modprobe", "--config=/dev/null", "--dirname", kernels, "--set-version", version,
                   "--show-depends", "--all", *MODULES, text=True)
    for number, path in enumerate(dict.fromkeys(re.findall(r"^insmod (.*\.ko\.xz)", plan, re.M))):
        (root / f"modules/{number:02}.ko").write_bytes(lzma.decompress(Path(path).read_bytes()))
    on_host("sh", "-c", "find . | cpio --quiet --create --format=newc >../initrd.cpio", cwd=root)
    return directory / "initrd.cpio"


class Machine(contextlib.ExitStack):
    """Call boot() in a `with` statement. The directory self.shared is /shared in the machine."""

    def boot(self, flavor, guest_ports, host_ports):
        """Boots the kernel of this flavor. The ports of either side also work on the other side's loopback address."""
        directory = Path(self.enter_context(tempfile.TemporaryDirectory()))
        kernel, = FILES.glob(f"kernels/boot/vmlinuz-*-{flavor}")
        self.shared, self.console = directory / "shared", directory / "console"
        self.shared.mkdir()
        on_host("mkfs.ext4", "-q", "-d", FILES / "root", directory / "disk", "16G")
        forwards = "".join(f",hostfwd=tcp:127.0.0.1:{port}-:{port}" for port in guest_ports)
        self.qemu = self.enter_context(subprocess.Popen([
            "qemu-system-aarch64", "-nodefaults", "-display", "none", "-no-reboot",
            "-machine", "virt", "-cpu", "neoverse-n1", "-smp", "2", "-m", "4G",
            "-kernel", kernel, "-initrd", write_initrd(kernel.name.removeprefix("vmlinuz-"), directory),
            "-append", "console=ttyAMA0 quiet panic=-1 mitigations=off", "-serial", f"file:{self.console}",
            "-chardev", "stdio,id=shell", "-device", "virtio-serial-pci", "-device", "virtconsole,chardev=shell",
            "-drive", f"file={directory}/disk,format=raw,if=virtio,cache=unsafe",
            "-virtfs", "local,path=.,mount_tag=source,security_model=none,readonly=on",
            "-virtfs", f"local,path={self.shared},mount_tag=shared,security_model=none",
            "-netdev", f"user,id=net{forwards}", "-device", "virtio-net-pci,netdev=net,romfile=",
        ], stdin=subprocess.PIPE, stdout=subprocess.PIPE, bufsize=0))
        self.callback(self.qemu.kill)
        self.wait_for_status("the boot")
        for ports, source, target in (guest_ports, GUEST, "127.0.0.1"), (host_ports, "127.0.0.1", HOST):
            for port in ports:
                self.run(f"socat TCP-LISTEN:{port},bind={source},fork,nodelay TCP:{target}:{port},nodelay 2>/dev/null &")

    def wait_for_status(self, what):
        output = ""
        while not (end := re.search(STATUS + r"(\d+)\n", output)):
            chunk = select.select([self.qemu.stdout], [], [], SILENCE_MAX_S)[0] and self.qemu.stdout.read(65536)
            if not chunk:
                self.qemu.kill()
                raise AssertionError(f"the machine stopped or hung during {what}:\n{output}{self.console.read_text()}")
            output += chunk.decode(errors="replace")
        assert end[1] == "0", f"{what} failed:\n{output[-8000:]}"
        return output[:end.start()]

    def run(self, command):
        """Runs a shell command that must succeed, and returns its output."""
        self.qemu.stdin.write(f"sh -ec {shlex.quote(command)} </dev/null; echo {STATUS}$?\n".encode())
        return self.wait_for_status(command)
