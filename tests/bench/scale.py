"""Measures how metastore behaves as its data grows, side by side with etcd.

Each series grows one data set through all sizes. The results are rewritten after every
measurement, and a failed measurement is recorded as a result. See tests/README.md.
"""
import argparse
import contextlib
import glob
import http.client
import json
import os
import shutil
import signal
import ssl
import subprocess
import sys
import tempfile
import time
import urllib.request

import scale_report
from report import machine
from scale_servers import ApiServer, Etcd, Failure, Metastore, run, wait_for

# For each kind of data: the size of a value, the number of keys for each GB of --sizes, the number
# of puts in a transaction while loading, and the rate of the writes that go on during maintenance.
KINDS = {"objects": (15000, 70000, 1, 200), "small": (100, 1000000, 128, 2000)}
PARTS = ("lists", "kubernetes", "catchup", "backup", "hash", "restart")
PAGE_KEYS = 500
PAGES = 100
LIST_S = 10  # A list is shortened if its first page suggests that it would take longer than this.
ERRORS = (Failure, OSError, subprocess.SubprocessError, http.client.HTTPException)


class Series:
    """One server with one kind of data."""

    def __init__(self, args, results, server_name, kind):
        self.args, self.results, self.server_name, self.kind = args, results, server_name, kind
        self.value_bytes, self.keys_per_gb, self.batch, self.update_rate = KINDS[kind]
        self.server = self.new_member("first")
        self.second = self.second_id = None
        self.size = self.keys = 0

    def new_member(self, name, first=None):
        make = Etcd if self.server_name == "etcd" else Metastore
        return make(f"{self.args.scratch}/{self.server_name}-{self.kind}-{name}", self.args, first)

    def client_command(self, *arguments):
        return [f"{self.args.build}/tests/bench/scale_client", *map(str, (self.server.port, *arguments))]

    def client(self, *arguments, timeout_s=None):
        return json.loads(run(self.client_command(*arguments), timeout_s or self.args.timeout))

    def measure(self, name, function):
        """Records the figures that `function` returns, or its failure. Returns true on success."""
        print(f"[{self.results.elapsed_s():5.0f} s] {self.server_name}, {self.kind}, size {self.size:g}: {name}: ",
              end="", flush=True)
        try:
            figures = function()
        except ERRORS as error:
            figures = {"error": str(error)}
        print(", ".join(f"{key} {scale_report.text_of(value)}" for key, value in figures.items()), flush=True)
        self.results.add(self.kind, self.server_name, self.size, name, figures)
        return "error" not in figures

    def grow(self):
        """Adds keys up to the current size. The last keys are single puts, and are measured."""
        if self.keys == 0:
            self.server.start()
        target = round(self.size * self.keys_per_gb)
        sample = min(target - self.keys, max(50000, min(target // 10, 500000)))
        bulk = self.client("put", self.value_bytes, self.keys, target - self.keys - sample, self.batch,
                           timeout_s=6 * self.args.timeout)
        cpu_s = self.server.cpu_s()
        puts = self.client("put", self.value_bytes, target - sample, sample, 1)
        cpu_s = self.server.cpu_s() - cpu_s
        self.keys = target
        return {"keys": target, "per_second": sample / puts["seconds"], "cpu_us": cpu_s / sample * 1e6,
                "p99_ms": puts["p99_ms"], "failed": bulk["failed"] + puts["failed"],
                "load_s": bulk["seconds"] + puts["seconds"]}

    def footprint(self):
        disk_mb = self.server.disk_mb()
        return {"memory_mb": self.server.memory_mb("VmRSS"), "disk_mb": disk_mb,
                "disk_percent": disk_mb * 1e8 / (self.keys * self.value_bytes)}

    def count(self):
        result = self.client("count")
        if result["count"] != self.keys:
            raise Failure(f"the count is {result['count']} instead of {self.keys}")
        return {"ms": result["first_ms"]}

    def pages(self, command):
        first_ms = self.client(command, PAGE_KEYS, 1)["first_ms"]
        # etcd counts the remaining keys for every page, so each page takes as long as the first.
        pages = PAGES if self.server_name != "etcd" else max(3, min(PAGES, int(LIST_S * 1000 / first_ms)))
        result = self.client(command, PAGE_KEYS, pages)
        return {"first_ms": first_ms, "next_ms": result.get("p50_ms"), "slowest_next_ms": result.get("max_ms")}

    def cold_pages(self):
        """Lists keys after evicting RocksDB's files from the page cache. etcd's file is mapped, and would stay."""
        for path in glob.glob(f"{glob.escape(self.server.dir)}/**/*.sst", recursive=True):
            with contextlib.suppress(FileNotFoundError), open(path, "rb") as file:
                os.posix_fadvise(file.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)
        return self.pages("list")

    def kubernetes(self):
        """Measures the time until kube-apiserver is ready and has all objects in its watch cache."""
        programs = run([os.path.join(os.path.dirname(__file__), "../kubernetes/programs.sh")], 600).strip()
        api = ApiServer(f"{self.server.dir}-kube-apiserver-{self.size:g}", programs, self.server)

        def get(path):
            api.require_running()
            request = urllib.request.Request(f"https://127.0.0.1:{api.port}{path}",
                                             headers={"Authorization": "Bearer token"})
            with urllib.request.urlopen(request, timeout=30, context=ssl._create_unverified_context()) as response:
                return response.read()

        try:
            began, cpu_s = time.monotonic(), self.server.cpu_s()
            api.launch()
            wait_for("kube-apiserver is ready", lambda: get("/readyz"), self.args.timeout, 0.25)
            # This list comes from the watch cache, and is rejected until the cache is filled.
            wait_for("the watch cache is filled",
                     lambda: json.loads(get("/api/v1/namespaces/team-000/configmaps?resourceVersion=0"))["items"],
                     self.args.timeout, 0.25)
            return {"seconds": time.monotonic() - began, "store_cpu_s": self.server.cpu_s() - cpu_s}
        finally:
            api.destroy()

    def with_writes(self, function):
        """Runs `function` while a client overwrites keys at a fixed rate."""
        term = self.server.status("raftTerm")
        with subprocess.Popen(self.client_command("update", self.value_bytes, self.keys, self.update_rate),
                              stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=subprocess.PIPE,
                              text=True) as writer:
            began = time.monotonic()
            figures = function() or {}
            figures["seconds"] = time.monotonic() - began
            output, errors = writer.communicate()
        if writer.returncode != 0:
            raise Failure(f"the writer stopped: {errors.strip()}")
        writes = json.loads(output)
        return figures | {"writes": writes["calls"], "failed": writes["failed"],
                          "slowest_write_ms": writes.get("max_ms"),
                          "elections": self.server.status("raftTerm") - term}

    def add_member(self):
        """Adds a learner, and promotes it as soon as it has caught up."""
        self.second = self.new_member(f"second-{self.size:g}", self.server)
        added = self.server.call("cluster/member/add", peerURLs=[self.second.peer_url], isLearner=True)
        self.second_id = added["member"]["ID"]
        self.second.launch()

        def has_caught_up():
            self.second.require_running()
            revision = self.server.revision()
            return self.second.revision() + self.update_rate > revision and \
                self.server.call("cluster/member/promote", ID=self.second_id)

        wait_for("the new member catches up", has_caught_up, self.args.timeout, 0.2)
        return {"peak_memory_mb": self.second.memory_mb("VmHWM")}

    def remove_member(self):
        if self.second_id is not None:
            # etcd rejects the request until its members have been connected for five seconds.
            wait_for("the second member is removed",
                     lambda: self.server.call("cluster/member/remove", ID=self.second_id), 30, 0.5)
            # etcd stores its commit index with the next entry. Without that, it forgets the removal in a crash.
            self.server.call("kv/put", key="eA==")
        self.second.destroy()
        self.second = self.second_id = None
        return {"peak_memory_mb": self.server.memory_mb("VmHWM")}

    def backup(self):
        path = f"{self.args.scratch}/backup"
        try:
            return self.with_writes(lambda: self.server.backup(path)) | {"file_mb": os.path.getsize(path) / 1e6}
        finally:
            with contextlib.suppress(FileNotFoundError):
                os.remove(path)

    def restart(self):
        self.server.kill()
        began = time.monotonic()
        self.server.start()
        return {"seconds": time.monotonic() - began}

    def step(self, size):
        """Runs all parts at one size. Returns false if the data set cannot grow any further."""
        self.size, parts = size, set(self.args.parts)
        if size > self.args.maintenance_max:
            parts -= {"catchup", "backup", "hash"}
        if not self.measure("write", self.grow):
            return False
        self.measure("footprint", self.footprint)
        if "lists" in parts:
            if self.server_name != "etcd":
                self.measure("cold list", self.cold_pages)
            self.measure("list", lambda: self.pages("list"))
            self.measure("keys_only", lambda: self.pages("keys"))
            self.measure("count_only", self.count)
        if "kubernetes" in parts and self.kind == "objects" and size == self.args.kubernetes_size:
            self.measure("kube-apiserver", self.kubernetes)
        has_second = ("catchup" in parts or "hash" in parts) and \
            self.measure("catch-up", lambda: self.with_writes(self.add_member))
        if "backup" in parts:
            self.measure("backup", self.backup)
        if "hash" in parts and has_second:
            self.measure("hash check", lambda: self.with_writes(lambda: self.server.check_hash(self.second)))
        if self.second is not None and not self.measure("member removal", self.remove_member):
            return False
        return "restart" not in parts or self.measure("restart", self.restart)

    def run(self):
        try:
            for size in self.args.sizes:
                if (self.server_name == "etcd" and size > self.args.etcd_max) or not self.step(size):
                    break
        finally:
            for member in filter(None, (self.second, self.server)):
                member.destroy()


def names_among(choices):
    def parse(text):
        names = [name for name in text.split(",") if name != "none"]
        if not set(names) <= set(choices):
            raise argparse.ArgumentTypeError("choose from " + ",".join(choices))
        return names
    return {"type": parse, "default": list(choices), "metavar": ",".join(choices)}


def parse_arguments():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--build", default="build", help="directory with metastore and tests/bench/scale_client")
    parser.add_argument("--program", help="the metastore to measure (default: in --build)")
    parser.add_argument("--etcd", default="build/etcd-reference", help="directory with etcd and etcdctl")
    parser.add_argument("--sizes", default=[0.2, 2, 20], type=lambda text: sorted(set(map(float, text.split(",")))),
                        help="GB of objects, and millions of small keys (default 0.2,2,20)")
    parser.add_argument("--kinds", **names_among(KINDS))
    parser.add_argument("--servers", **names_among(("metastore", "etcd")))
    parser.add_argument("--parts", **names_among(PARTS), help="what to measure besides writes, or none")
    parser.add_argument("--etcd-max", type=float, default=2, help="largest size for etcd (default 2)")
    parser.add_argument("--maintenance-max", type=float, default=float("inf"),
                        help="largest size for the parts catchup, backup and hash (default: no limit)")
    parser.add_argument("--kubernetes-size", type=float, default=2, help="size for kube-apiserver (default 2)")
    parser.add_argument("--storage", default="rocksdb", help="metastore's storage engine (default rocksdb)")
    parser.add_argument("--option", action="append", default=[], help="option for metastore: --option=--NAME=VALUE")
    parser.add_argument("--timeout", type=int, default=1800, help="seconds for each measurement (default 1800)")
    parser.add_argument("--dir", help="directory for the data (default: the build directory)")
    parser.add_argument("--output", help="directory for the results (default: bench-scale in the build directory)")
    parser.add_argument("--append", action="store_true", help="keep the results of other series in --output")
    args = parser.parse_args()
    if args.sizes[0] < 0.001:
        parser.error("each size must be at least 0.001")
    args.build, args.etcd = os.path.abspath(args.build), os.path.abspath(args.etcd)
    args.program = os.path.abspath(args.program or f"{args.build}/metastore")
    args.output = args.output or f"{args.build}/bench-scale"
    return args


def main():
    args = parse_arguments()
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(1))
    if "etcd" in args.servers and not os.path.exists(f"{args.etcd}/etcd"):
        print(f"SKIP: etcd is not in {args.etcd}")
        args.servers.remove("etcd")
    programs = {"metastore": args.program, "etcd": f"{args.etcd}/etcd"}
    versions = {name: run([programs[name], "--version"], 30).splitlines()[0] for name in args.servers}
    results = scale_report.Results(args.output, machine(), versions, args.append)
    args.scratch = tempfile.mkdtemp(prefix="scale-", dir=os.path.abspath(args.dir or args.build))
    try:
        for kind in args.kinds:
            for server_name in args.servers:
                Series(args, results, server_name, kind).run()
    finally:
        shutil.copytree(args.scratch, f"{args.output}/logs", dirs_exist_ok=True,
                        ignore=lambda _, names: [name for name in names if not name.endswith(".log")])
        shutil.rmtree(args.scratch)
        print(f"\n{results.table()}\nThe results, the plots and the logs are in {args.output}.")
    return 1 if results.errors() else 0


if __name__ == "__main__":
    sys.exit(main())
