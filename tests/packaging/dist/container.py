"""Runs containers with crun or runc, with the settings that a container engine would give them.

The containers share the network of the test, which must run as root in its own mount and network
namespaces.
"""
import contextlib
import itertools
import json
import os
import shutil
import subprocess
import tempfile
import time
import unittest
import urllib.error
import urllib.request
from pathlib import Path

DIST = Path(os.environ["DIST"])
ENGINES = ("memory", "rocksdb") if os.environ.get("ROCKSDB", "1") == "1" else ("memory",)
# Podman's and CRI-O's default seccomp profile.
SECCOMP_PROFILE = Path("/usr/share/containers/seccomp.json")
TIMEOUT_S = 60
NATIVE = subprocess.check_output(["dpkg", "--print-architecture"], text=True).strip()

numbers = itertools.count()


def dist_file(pattern, architecture=NATIVE):
    """Returns the one file of the release that is for the architecture, and whose name ends with the pattern."""
    path, = DIST.glob(f"*{architecture}{pattern}")
    return path


def run(*command, **options):
    """Runs a command that must succeed, and returns its output."""
    result = subprocess.run(command, capture_output=True, text=True, check=False, **options)
    assert result.returncode == 0, f"{command} exited with {result.returncode}: {result.stdout}{result.stderr}"
    return result.stdout


def prepare_namespaces():
    """Brings up loopback, and hides the second hierarchy of a hybrid cgroup setup, which crun rejects."""
    run("ip", "link", "set", "lo", "up")
    if os.path.ismount("/sys/fs/cgroup/unified"):
        run("umount", "/sys/fs/cgroup/unified")


def unpack_image(directory, archive=None, architecture=NATIVE):
    """Unpacks the image with skopeo, which verifies the digests. Returns its root and its settings."""
    run("skopeo", "--insecure-policy", f"--override-arch={architecture}", "copy",
        f"oci-archive:{archive or dist_file('*.oci.tar')}", f"dir:{directory}/image")

    def blob(descriptor):
        return directory / "image" / descriptor["digest"].removeprefix("sha256:")

    manifest = json.loads((directory / "image/manifest.json").read_text())
    root = directory / "root"
    root.mkdir()
    for layer in manifest["layers"]:
        run("tar", "-xpf", blob(layer), "-C", root)
    return root, json.loads(blob(manifest["config"]).read_text())["config"]


def default_seccomp(without=()):
    """Returns the default profile for a container without capabilities, less the calls in `without`."""
    profile = json.loads(SECCOMP_PROFILE.read_text())
    rules = []
    for rule in profile["syscalls"]:
        condition = rule.get("includes", {})
        if not condition.get("caps") and NATIVE in condition.get("arches", [NATIVE]):
            rules.append({key: rule[key] for key in ("action", "args", "errnoRet") if rule.get(key)}
                         | {"names": [name for name in rule["names"] if name not in without]})
    return {"defaultAction": profile["defaultAction"], "defaultErrnoRet": profile["defaultErrnoRet"], "syscalls": rules}


def request(path, data=None, method=None, url="http://127.0.0.1:9121", tls=None):
    """Sends an HTTP request, and returns the body of a successful response."""
    opener = urllib.request.build_opener(urllib.request.ProxyHandler({}), urllib.request.HTTPSHandler(context=tls))
    with opener.open(urllib.request.Request(url + path, data, method=method), timeout=TIMEOUT_S) as response:
        return response.read()


def is_ready(url):
    try:
        request("/readyz", url=url)
    except (urllib.error.URLError, ConnectionError):
        return False
    return True


class Container:
    """A running container with a read-only root, no capabilities and the default seccomp profile.

    `volumes` maps paths in the container to paths of the test. `shm` is the size of /dev/shm, a
    directory to mount there, or None for no /dev/shm at all.
    """

    def __init__(self, directory, root, settings, command, runtime="crun", uid=0, volumes=None, shm="65536k",
                 seccomp=None):
        self.name = f"metastore-test-{os.getpid()}-{next(numbers)}"
        self.bundle = directory / self.name
        self.bundle.mkdir()
        self.exec_options = ["--cwd", settings["WorkingDir"], "--user", f"{uid}:{uid}"]
        self.runtime = [runtime, "--root", directory / runtime]
        mounts = [{"destination": "/proc", "type": "proc", "source": "proc"},
                  {"destination": "/dev", "type": "tmpfs", "source": "tmpfs", "options": ["mode=755"]},
                  {"destination": "/sys", "type": "sysfs", "source": "sysfs", "options": ["ro"]}]
        volumes = dict(volumes or {})
        if isinstance(shm, str):
            mounts.append({"destination": "/dev/shm", "type": "tmpfs", "source": "shm",
                           "options": ["nosuid", "noexec", "nodev", "mode=1777", f"size={shm}"]})
        elif shm is not None:
            volumes["/dev/shm"] = shm
        mounts += [{"destination": target, "type": "bind", "source": str(source), "options": ["rbind"]}
                   for target, source in volumes.items()]
        (self.bundle / "config.json").write_text(json.dumps({
            "ociVersion": "1.0.2",
            "root": {"path": str(root), "readonly": True},
            "mounts": mounts,
            "process": {"args": command, "env": settings["Env"], "cwd": settings["WorkingDir"], "capabilities": {},
                        "user": {"uid": uid, "gid": uid}, "noNewPrivileges": True},
            "linux": {"namespaces": [{"type": kind} for kind in ("pid", "mount", "ipc", "uts")],
                      "seccomp": seccomp or default_seccomp()},
        }))
        with open(self.bundle / "log", "wb") as log:
            self.process = subprocess.Popen([*self.runtime, "run", "--bundle", self.bundle, self.name],
                                            stdin=subprocess.DEVNULL, stdout=log, stderr=log)

    def log(self):
        return (self.bundle / "log").read_text()

    def wait_for(self, what, condition):
        deadline = time.monotonic() + TIMEOUT_S
        while not condition():
            assert self.process.poll() is None, f"the container exited before {what}:\n{self.log()}"
            assert time.monotonic() < deadline, f"timed out waiting until {what}:\n{self.log()}"
            time.sleep(0.05)

    def wait_until_ready(self, url="http://127.0.0.1:9121"):
        self.wait_for("the node is ready", lambda: is_ready(url))
        return self

    def execute(self, *command):
        """Runs a command in the container, as `kubectl exec` does."""
        return run(*self.runtime, "exec", *self.exec_options, self.name, *command)

    def workers(self):
        """Returns {name: pid outside the container} for the children of the container's first process."""
        pid = json.loads(run(*self.runtime, "state", self.name))["pid"]
        lines = subprocess.run(["ps", "--ppid", str(pid), "-o", "args=,pid="], capture_output=True, text=True,
                               check=False).stdout.splitlines()
        return {line.split()[0]: int(line.split()[-1]) for line in lines}

    def stop(self, signal="TERM"):
        """Signals the first process, and returns the container's exit status."""
        run(*self.runtime, "kill", self.name, signal)
        return self.process.wait(TIMEOUT_S)

    def remove(self):
        """Kills the container. The runtime rejects the signal while the container is starting or exiting."""
        while self.process.poll() is None:
            subprocess.run([*self.runtime, "kill", self.name, "KILL"], capture_output=True, check=False)


class ContainerTest(unittest.TestCase):
    """Gives each test a temporary directory, and removes its containers. Subclasses set root and settings."""

    root = settings = None

    def setUp(self):
        self.directory = Path(tempfile.mkdtemp())
        self.addCleanup(shutil.rmtree, self.directory)
        self.directory.chmod(0o755)
        self.containers = self.enterContext(contextlib.ExitStack())

    def make_volume(self, name, mode=0o1777):
        path = self.directory / name
        path.mkdir()
        path.chmod(mode)
        return path

    def start(self, *command, **options):
        container = Container(self.directory, self.root, self.settings, command, **options)
        self.containers.callback(container.remove)
        return container

    @contextlib.contextmanager
    def variant(self, **parameters):
        """Like subTest(), but also removes the variant's containers, which would keep their ports."""
        with self.subTest(**parameters), contextlib.ExitStack() as self.containers:
            yield

    def check_lifecycle(self, start):
        """Checks that the node is sandboxed, survives the death of each worker, and stops gracefully."""
        container = start().wait_until_ready()
        request("/first", b"1", "PUT")
        for name in ("storaged", "raftd", "apid"):
            pid = container.workers()[name]
            # The first filter is the runtime's, and the second is the worker's own.
            self.assertIn("Seccomp_filters:\t2", Path(f"/proc/{pid}/status").read_text())
            os.kill(pid, 9)
            container.wait_for(f"{name} restarts", lambda: container.workers().get(name, pid) != pid)
            container.wait_until_ready()
            request(f"/{name}", b"2", "PUT")
        self.assertEqual(container.stop(), 0, container.log())
        self.assertNotRegex(container.log(), "blocked|not sandboxed")

        container = start().wait_until_ready()
        self.assertEqual([request(f"/{key}") for key in ("first", "storaged", "raftd", "apid")], [b"1", b"2", b"2", b"2"])
        return container
