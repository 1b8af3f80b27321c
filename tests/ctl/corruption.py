"""The dimensions of the corruption matrix: kinds of files, regions in them, and ways to corrupt them."""
import collections
import contextlib
import ctypes
import dataclasses
import errno
import glob
import itertools
import mmap
import os
import random
import re
import shutil
import subprocess

BACKENDS = ("memory+wal", "rocksdb+wal", "memory+rocksdb", "rocksdb+rocksdb")  # engine+log store
STOPS = ("clean", "killed")
POWER = "power"  # see lose_power()
PLACEMENTS = ("single", "follower", "leader", "holder", "all")
REGIONS = ("header", "middle", "last", "trailer")
SECTOR, BLOCK = 512, 4096
BAD_SECTOR = b"\xba\xd5\xec\x70\x12!EIO"  # see unreadable.c
LAST_VALUE = "the-last-acknowledged-value"


@dataclasses.dataclass(frozen=True)
class Kind:
    """A kind of file or directory. `pattern` matches paths below the directory of one machine."""
    name: str
    pattern: str
    backend: str = ""  # a regular expression for the backends that have such files
    holds: str = ""  # "log" or "state" if the data cannot be served without it
    stops: tuple = STOPS
    placements: tuple = PLACEMENTS
    is_directory: bool = False
    parts: tuple = ()  # other kinds, which are corrupted together
    is_small: bool = False  # not made of records, so that one or two regions are enough


def rocksdb_kinds(name, directory, backend, holds):
    return [
        Kind(f"{name}-dir", directory, backend, holds, is_directory=True),
        Kind(f"{name}-log", directory + r"/\d+\.log", backend, holds if holds == "log" else "", is_small=holds != "log"),
        Kind(f"{name}-sst", directory + r"/\d+\.sst", backend, holds),
        Kind(f"{name}-manifest", directory + r"/MANIFEST-\d+", backend, holds),
        Kind(f"{name}-current", directory + "/CURRENT", backend, holds, is_small=True),
        Kind(f"{name}-options", directory + r"/OPTIONS-\d+", backend, is_small=True),
        Kind(f"{name}-other", directory + r"/(IDENTITY|LOCK|LOG(\.old\.\d+)?)", backend, is_small=True),
    ]


MEMORY, ROCKSDB, WAL, ROCKSDB_LOG = "^memory", "^rocksdb", "wal$", "rocksdb$"
MINORITY = ("follower", "leader", "holder")
REPAIRING = ("repairing",)  # a follower that was stopped while it waited for the leader's snapshot
KINDS = [
    Kind("wal-dir", "data/wal", WAL, "log", is_directory=True),
    *(Kind(f"wal-{which}", r"data/wal/\d+\.wal", WAL, "log") for which in ("earlier", "last")),
    Kind("wal-spare", r"data/wal/.+", WAL, is_small=True),
    *rocksdb_kinds("rocks-log", "data/raft-rocksdb", ROCKSDB_LOG, "log"),
    Kind("log-mark", "data/log-mark"),
    Kind("commit-hint", "data/commit-hint", placements=("follower", "holder"), is_small=True),
    Kind("states-dir", "data/state-rocksdb", ROCKSDB, "state", is_directory=True),
    *rocksdb_kinds("state", r"data/state-rocksdb/epoch-\d+", ROCKSDB, "state"),
    Kind("snapshot-dir", "data/snap", MEMORY, "state", is_directory=True),
    Kind("snapshot", r"data/snap/[-\d]+\.snap", MEMORY, "state"),
    Kind("checkpoint", "data/memory-checkpoint", MEMORY, stops=("clean",)),
    Kind("memory-dir", "memory/[^/]+", MEMORY, stops=("killed",), is_directory=True),
    Kind("memory-file", r"memory/[^/]+/epoch-\d+/data\.mdb", MEMORY, stops=("killed",)),
    Kind("memory-other", "memory/.+", MEMORY, stops=("killed",), is_small=True),
    Kind("identity", "data/identity"),
    Kind("identity-copy", r"data/identity\.copy", is_small=True),
    Kind("members", "data/members"),
    Kind("members-copy", r"data/members\.copy", is_small=True),
    Kind("summary", "data/state-summary", is_small=True),
    Kind("events", "data/events"),
    Kind("lock", "data/lock", is_small=True),
    Kind("log-and-state", "", holds="log", placements=MINORITY, is_small=True,
         parts=("wal-last", "rocks-log-log", "snapshot", "checkpoint", "state-manifest")),
    Kind("log-and-state-dirs", "", holds="log", placements=MINORITY, stops=("killed",), is_directory=True,
         parts=("wal-dir", "rocks-log-dir", "snapshot-dir", "states-dir")),
    Kind("quarantine", "data/quarantine", placements=REPAIRING, is_small=True),
    Kind("placeholder-dir", "data/placeholder-state", ROCKSDB, placements=REPAIRING, is_directory=True),
    Kind("placeholder", "data/placeholder-state/.+", ROCKSDB, placements=REPAIRING, is_small=True),
    # No startup reads the contents of these.
    Kind("unread", r"data/(admin\.sock|state-copied|log-loss|outdated(\.copy)?|(diverged-state|corrupt-log|state-rocksdb/gone-\d+)/.+|.+/corrupt-MANIFEST|.+/RECEIVED-.+|.+\.(tmp|new|part|dbtmp))", placements=()),
]


def used_bytes(path):
    """Returns the contents of a file without the zeros that fill a preallocated file."""
    with open(path, "rb") as file:
        end = 0  # of the last extent, because the memory engine's file ends with a hole of gigabytes
        try:
            while True:
                end = os.lseek(file.fileno(), os.lseek(file.fileno(), end, os.SEEK_DATA), os.SEEK_HOLE)
        except OSError as error:
            if error.errno != errno.ENXIO:
                raise
        return os.pread(file.fileno(), end, 0).rstrip(b"\0")


def discover(machine):
    """Returns the relative paths below a machine's directory by the name of their kind, in sorted order."""
    found = collections.defaultdict(list)
    for parent, directories, files in os.walk(machine):
        for name in sorted(directories + files):
            path = os.path.relpath(os.path.join(parent, name), machine)
            kind = next((kind for kind in KINDS
                         if kind.is_directory == (name in directories) and re.fullmatch(kind.pattern, path)), None)
            assert kind or name in directories, f"{path} is a new kind of file; add it to KINDS in {__file__}"
            if kind:
                found[kind.name].append(path)
    segments = found.pop("wal-earlier", [])
    written = [path for path in segments if len(used_bytes(f"{machine}/{path}")) > SECTOR]
    found["wal-earlier"], found["wal-last"] = written[:-1], written[-1:]
    found["wal-spare"] += [path for path in segments if path not in written]
    return found


@dataclasses.dataclass(frozen=True)
class Cell:
    """One case of the matrix."""
    backend: str
    stop: str
    placement: str
    kind: Kind
    corruption: str
    region: str  # for an older copy, "run" if it is from an earlier run, or "write" if it lacks only the last writes

    def __str__(self):
        return f"{self.backend}/{self.stop}/{self.placement}/{self.kind.name}/{self.corruption}-{self.region}"


def corruptions(kind, placement):
    """Returns the pairs of corruption and region that apply."""
    if placement == "all":
        regions = () if kind.is_directory else ("spread", "last") if kind.holds == "log" else ("spread",)
        return [("delete", "whole"), *itertools.product(("flip", "zero", "eio"), regions)]
    whole = [("delete", "whole"), ("older", "run")] + ([("older", "write")] if kind.holds == "log" else [])
    if kind.is_directory:
        return whole + [("empty", "whole")]
    if kind.is_small:
        return whole + [("flip", "middle"), ("zero", "header"), ("truncate", "middle"), ("eio", "header")]
    return whole + list(itertools.product(("flip", "zero", "truncate", "eio"), REGIONS))


def stops(kind, placement, corruption):
    """After a power failure, zeros and a missing end can be a torn write, which no algorithm can tell from a loss."""
    is_detectable = kind.holds == "log" and corruption in ("flip", "eio", "delete")
    return (*kind.stops, POWER) if is_detectable and placement in ("single", "holder", "all") else kind.stops


def cells(seed=None):
    """Returns the matrix.

    With a seed, each combination of kind, corruption, region and placement runs on only one of the backends that have
    the kind. The stop is chosen too, unless the kind holds the data.
    """
    choose = random.Random(seed).choice
    for kind in KINDS:
        backends = [backend for backend in BACKENDS if re.search(kind.backend, backend)
                    and (os.environ.get("ROCKSDB") != "0" or "rocksdb" not in backend)]
        for placement in kind.placements if backends else ():
            for corruption, region in corruptions(kind, placement):
                for stop in stops(kind, placement, corruption) if seed is None or kind.holds else [choose(kind.stops)]:
                    for backend in backends if seed is None else [choose(backends)]:
                        yield Cell(backend, stop, placement, kind, corruption, region)


def find_offset(data, region, position, rng):
    """Returns an offset in a region, where possible at a byte that is not padding. `position` is 0, 1 or 2."""
    if region == "last" and LAST_VALUE.encode() in data:
        return data.rindex(LAST_VALUE.encode())
    start = {"header": rng.randrange(16), "middle": int(len(data) * rng.uniform(0.4, 0.6)),
             "last": len(data) - rng.randrange(8, 32), "trailer": len(data) - rng.randrange(1, 4),
             "spread": len(data) * (position + 1) // 4}[region]
    nonzero = re.compile(b"[^\0]").search(data, max(0, start))
    return nonzero.start() if nonzero else 0


def remove(path):
    shutil.rmtree(path) if os.path.isdir(path) else os.remove(path)


def copy(source, target):
    subprocess.run(["cp", "-a", "--sparse=always", source, target], check=True)


def inflict(cell, path, older, position, rng):
    """Corrupts the file or directory at `path`. `older` is an older copy of it. Returns a description."""
    if cell.corruption in ("delete", "older", "empty"):
        remove(path)
        if cell.corruption == "empty":
            os.mkdir(path, 0o700)
        elif cell.corruption == "older" and older:
            copy(older, path)
        return path
    data, size = used_bytes(path), os.path.getsize(path)
    offset = find_offset(data, cell.region, position, rng)
    sector = offset - offset % SECTOR
    length = min(SECTOR, size - sector) or SECTOR
    with open(path, "r+b") as file:
        if cell.corruption == "truncate":
            file.truncate(0 if cell.region == "header" else offset)
        elif cell.corruption == "flip":
            file.seek(offset)
            file.write(bytes([(data[offset] if data else 0) ^ 1 << rng.randrange(8)]))
        else:
            file.seek(sector)
            file.write(((b"\0" if cell.corruption == "zero" else BAD_SECTOR) * SECTOR)[:length])
    return f"{path} at byte {offset} of {size}"


def change_boot_id(mark):
    """Makes a log mark (storaged/log/mark.h) look as if the machine had restarted since it was written."""
    checksum = ctypes.CDLL("libxxhash.so.0").XXH3_64bits
    checksum.restype, checksum.argtypes = ctypes.c_uint64, (ctypes.c_char_p, ctypes.c_size_t)
    with open(mark, "r+b") as file:
        for slot in (0, BLOCK):
            record = os.pread(file.fileno(), 96, slot) + b"new boot"
            os.pwrite(file.fileno(), record + checksum(record, len(record)).to_bytes(8, "little"), slot)


def lose_power(machine):
    """Takes from a killed member its shared memory, and all updates of its log mark since the last sync."""
    remove(f"{machine}/memory")
    with open(f"{machine}/data/log-mark", "r+b") as file:
        slots = [os.pread(file.fileno(), 112, slot) for slot in (0, BLOCK)]
        synced = min(slots, key=lambda record: int.from_bytes(record[8:16], "little"))
        for slot in (0, BLOCK):
            os.pwrite(file.fileno(), synced, slot)
    change_boot_id(f"{machine}/data/log-mark")


def is_loss_unbounded(machine):
    """Returns true if a member has recorded that it does not know how many entries it has lost."""
    with contextlib.suppress(FileNotFoundError), open(f"{machine}/data/log-loss", "rb") as file:
        return any(os.pread(file.fileno(), 8, 72))
    return False


def add_torn_write(path):
    """Appends a write to a log file, of which only a late sector has reached the disk."""
    with open(path, "r+b") as file:
        os.pwrite(file.fileno(), b"t" * SECTOR, (len(used_bytes(path)) // BLOCK + 1) * BLOCK + 2 * SECTOR)


def overwritten(pattern, data=BAD_SECTOR, offset=0):
    """Corrupts files until the returned context ends. Like a fault of some sectors, this follows a file that is moved."""
    fault, paths = contextlib.ExitStack(), glob.glob(pattern)
    assert paths, f"no file matches {pattern}"
    for path in paths:
        fd = fault.enter_context(open(path, "r+b")).fileno()
        fault.callback(os.pwrite, fd, os.pread(fd, len(data), offset), offset)
        os.pwrite(fd, data, offset)
    return fault


class TransientFault(ctypes.Structure):
    """A fault of one machine that changes no file. See struct fault in unreadable.c."""
    EFFECTS = ("eio", "flip", "zero", "open", "stat")
    UNLIMITED = 1 << 60
    _fields_ = [*((name, ctypes.c_int64) for name in ("calls", "first_call", "end_call", "effect", "start", "end")),
                ("pattern", ctypes.c_char * 4096)]

    @classmethod
    def create(cls, path):
        with open(path, "w+b") as file:
            file.truncate(ctypes.sizeof(cls))
            return cls.from_buffer(mmap.mmap(file.fileno(), 0))

    def begin(self, effect, pattern, count=UNLIMITED, skip=0, start=0, end=UNLIMITED):
        self.stop()
        self.effect, self.pattern, self.start, self.end = self.EFFECTS.index(effect), pattern.encode(), start, end
        self.calls, self.first_call, self.end_call = 0, skip, skip + count

    def stop(self):
        self.end_call = 0

    def has_struck(self):
        return self.calls > self.first_call

    def imitate(self, cell, path, position, rng):
        """Like inflict(), but wrong bytes are returned only once, and errors only until stop()."""
        if cell.corruption in ("delete", "older", "empty"):
            self.begin("open" if cell.corruption == "delete" else "stat", path)
            return path
        offset = find_offset(used_bytes(path), cell.region, position, rng)
        sector = offset - offset % SECTOR
        if cell.corruption == "truncate":
            self.begin("zero", path, 1, start=offset)
        elif cell.corruption == "flip":
            self.begin("flip", path, 1, start=offset, end=offset + 1)
        else:
            self.begin(cell.corruption, path, 1 if cell.corruption == "zero" else self.UNLIMITED, start=sector, end=sector + SECTOR)
        return f"{path} at byte {offset}"
