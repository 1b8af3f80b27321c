"""The processor time of each thread of a metastore leader, and the throughput that it allows on more cores."""
import collections
import pathlib
import re

WORKLOADS = {"range": "Range", "put": "Put", "mix": "Production mix"}
CORES = (8, 32)
CORES_PER_API_WORKER = 4  # see common/config/memory_budget.c
SHOWN_US_MIN = 0.1


def cpu_ns_by_thread(node):
    """Returns the processor time by "PROCESS" or "PROCESS: THREAD". Threads with the same name are added up.

    A thread that a library starts may have no name of its own.
    """
    used = collections.Counter()
    for pid in node.pids():
        process = pathlib.Path(f"/proc/{pid}/comm").read_text(encoding="ascii").strip()
        for task in pathlib.Path(f"/proc/{pid}/task").iterdir():
            try:
                thread, statistics = ((task / name).read_text(encoding="ascii").strip() for name in ("comm", "schedstat"))
            except (FileNotFoundError, ProcessLookupError):  # the thread has just ended
                continue
            name = process if task.name == str(pid) else f"{process}: {'libraries' if thread == process else thread}"
            used[re.sub(r"^apid-\d+", "apid", name)] += int(statistics.split()[0])
    return used


def ceiling(us_by_thread, cores):
    """Returns the operations per second on a machine with this many cores, and what limits them."""
    limits = {name: 1e6 / us * (cores // CORES_PER_API_WORKER if name == "apid" else 1)
              for name, us in us_by_thread.items() if us > 0}
    limits["all cores"] = 1e6 * cores / sum(us_by_thread.values())
    bottleneck = min(limits, key=limits.get)
    return limits[bottleneck], bottleneck


def cells_of(results, engines):
    """Returns a table with a column for each workload and engine. `engines` maps a server's name to its title."""
    columns = {}
    for workload, title in WORKLOADS.items():
        prefix = f"threads-{workload}: "
        for engine, engine_title in engines.items():
            if found := {metric.removeprefix(prefix): results.median(metric, engine)
                         for metric, samples in results.samples.items() if metric.startswith(prefix) and engine in samples}:
                columns[f"{title}, {engine_title}"] = found
    shown = sorted({name for column in columns.values() for name, us in column.items() if us >= SHOWN_US_MIN})
    lines = [["Thread", *columns]]
    lines += [[name, *(f"{column.get(name, 0):.1f} µs" for column in columns.values())] for name in shown]
    for cores in CORES:
        ceilings = [ceiling(column, cores) for column in columns.values()]
        lines.append([f"**Estimate for {cores} cores**", *(f"{round(rate, -3):,.0f}/s" for rate, _ in ceilings)])
        lines.append(["limited by", *(name for _, name in ceilings)])
    return lines if columns else []
