"""Turns the samples of the comparison with etcd into the cells of tables."""
import dataclasses

from comparison import WORKLOADS
from report import Results, number

# The names under which the samples of each server are stored.
MEMORY, ROCKSDB, ETCD = "metastore", "rocksdb", "etcd"
ENGINES = (MEMORY, ROCKSDB)
ENGINE_TITLES = {MEMORY: "memory", ROCKSDB: "RocksDB"}

LOWER, HIGHER = "lower", "higher"

# Maps a figure to its title, its unit, and the direction that is better.
FIGURES = {
    "per_second": ("throughput", "/s", HIGHER),
    "offered": ("offered load", "/s", None),
    "seconds": ("total time", "s", LOWER),
    "first_us": ("first page", "µs", LOWER),
    "p50_us": ("median latency", "µs", LOWER),
    "p99_us": ("p99 latency", "µs", LOWER),
    "p999_us": ("p99.9 latency", "µs", LOWER),
    "server_cpu_us": ("server CPU", "µs", LOWER),
    "client_cpu_us": ("client CPU", "µs", None),
    "start_ms": ("start time", "ms", LOWER),
    "memory_mb": ("memory", "MiB", LOWER),
    "written_kb": ("written to disk", "kB", LOWER),
    "disk_mb": ("disk space", "MiB", LOWER),
}


@dataclasses.dataclass
class Row:
    """One figure of one workload, for all servers."""
    workload: str
    figure: str
    title: str
    results: Results
    sync_us: float

    @property
    def metric(self):
        return f"{self.workload}: {self.figure}"

    def labels(self, previous):
        """Returns the first two cells. A workload is named only in the first of its rows."""
        return ["" if previous and previous.workload == self.workload else self.title, FIGURES[self.figure][0]]

    def goal(self, engine):
        goal = WORKLOADS[self.workload].figures[self.figure]
        return goal[ENGINES.index(engine)] if isinstance(goal, tuple) else goal

    def factor(self, engine):
        """Returns how many times better than etcd the engine is, or None if that has no meaning."""
        ours, theirs = (self.results.median(self.metric, server) for server in (engine, ETCD))
        better = FIGURES[self.figure][2]
        if not (ours and theirs and better):
            return None
        return ours / theirs if better == HIGHER else theirs / ours

    def etcd_wins(self):
        return any((self.factor(engine) or 1) < 1 for engine in ENGINES)

    def value_text(self, server):
        value, unit = self.results.median(self.metric, server), FIGURES[self.figure][1]
        if value is None:
            return "-"
        if unit == "µs" and value >= 10000:
            value, unit = value / 1000, "ms"
        return number(value) + (unit if unit == "/s" else " " + unit)

    def floor_text(self):
        """Returns the time of one sync, if the figure is the latency of a request that must wait for one."""
        delay_ms = WORKLOADS[self.workload].sync_ms
        if delay_ms is None or self.figure not in ("p50_us", "p99_us"):
            return ""
        return f"{number(delay_ms * 1000 + self.sync_us)} µs"

    def spread_text(self, server):
        spread = self.results.spread(self.metric, server)
        return "" if spread is None else f" ±{spread:.0f}%"

    def factor_text(self, engine):
        """Rounds down, so that a factor that misses its goal is never shown as equal to it."""
        factor = self.factor(engine)
        if factor is None:
            return ""
        return f"{int(factor * 100) / 100:.2f}×" if factor < 1 else f"{int(factor * 10) / 10:.1f}×"

    def goal_text(self):
        goals = [self.goal(engine) for engine in ENGINES]
        if goals[0] is None:
            return ""
        text = f"{goals[0]}×" if goals[0] == goals[1] else f"{goals[0]}×, RocksDB {goals[1]}×"
        measured = [engine for engine in ENGINES if self.factor(engine)]
        missed = [engine for engine in measured if self.factor(engine) < self.goal(engine)]
        if not measured:
            return text
        if len(missed) in (0, len(measured)):
            return text + (": missed" if missed else ": met")
        return text + ": missed on " + ("RocksDB" if missed == [ROCKSDB] else "memory")


def rows_of(parts):
    """Returns the rows for the parts of bench.json, in the order of WORKLOADS."""
    rows = []
    for name, workload in WORKLOADS.items():
        for part in parts:
            results = Results()
            results.samples = part["samples"]
            sampled = f" (etcd: estimated from one page in {part['sample_pages']})" if part.get("sample_pages", 1) > 1 else ""
            rows += [Row(name, figure, workload.title.format(keys=part["keys"], sampled=sampled), results,
                         part["sync_us"])
                     for figure in workload.figures if f"{name}: {figure}" in results.samples]
    return rows


def cells_of(rows, etcd_version):
    """Returns the header and one list of cells for each row."""
    lines = [["Workload", "Figure", f"etcd {etcd_version or '(absent)'}", "Memory engine", "Factor", "RocksDB",
              "Factor", "Goal", "Floor"]]
    for previous, row in zip([None, *rows], rows):
        line = [*row.labels(previous), row.value_text(ETCD) + row.spread_text(ETCD)]
        for engine in ENGINES:
            line += [row.value_text(engine) + row.spread_text(engine), row.factor_text(engine)]
        lines.append(line + [row.goal_text(), row.floor_text()])
    columns = [column for column in zip(*lines) if column[0] not in ("Goal", "Floor") or any(column[1:])]
    return [list(line) for line in zip(*columns)]
