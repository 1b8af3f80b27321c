"""Collects benchmark samples, and formats them as a table and an SVG chart."""
import os
import platform
import re
import statistics


class Results:
    """Samples by metric and server."""

    def __init__(self):
        self.samples = {}

    def add(self, metric, server, value):
        self.samples.setdefault(metric, {}).setdefault(server, []).append(value)

    def median(self, metric, server):
        values = self.samples.get(metric, {}).get(server)
        return statistics.median(values) if values else None

    def spread(self, metric, server):
        """Returns half of the range of the samples, as a percentage of their median."""
        values = self.samples.get(metric, {}).get(server, [])
        middle = statistics.median(values) if values else 0
        return (max(values) - min(values)) / 2 / middle * 100 if middle and len(values) > 1 else None


def number(value):
    if value is None:
        return "-"
    return f"{value:,.0f}" if value >= 100 else f"{value:.2f}"


def rows_of(results, goals):
    """Returns one table row for each metric in `goals` that has samples.

    `goals` maps a metric to a tuple: its unit, the name of its baseline server, the goal as text, and
    a function that checks the goal. The function takes the medians of metastore, etcd and the baseline.
    """
    rows = []
    for metric, (unit, baseline, goal, test) in goals.items():
        ours = results.median(metric, "metastore")
        if ours is None:
            continue
        theirs = results.median(metric, "etcd")
        reference = results.median(metric, baseline) if baseline else None
        rows.append({
            "metric": metric, "unit": unit, "metastore": ours, "etcd": theirs,
            "ratio": ours / theirs if theirs else None,
            "baseline": baseline, "baseline_value": reference,
            "baseline_ratio": ours / reference if reference else None,
            "spread_percent": results.spread(metric, "metastore"),
            "goal": goal,
            "met": None if test is None or (baseline in ("disk", "before") and reference is None)
            else bool(test(ours, theirs, reference)),
        })
    return rows


def print_table(rows):
    header = ["metric", "metastore", "etcd", "ratio", "baseline", "ratio", "spread", "goal", ""]
    lines = [header]
    for r in rows:
        lines.append([
            r["metric"], f"{number(r['metastore'])} {r['unit']}",
            f"{number(r['etcd'])} {r['unit']}" if r["etcd"] is not None else "-",
            number(r["ratio"]),
            f"{r['baseline']} {number(r['baseline_value'])}" if r["baseline_value"] else "-",
            number(r["baseline_ratio"]),
            f"+-{r['spread_percent']:.0f}%" if r["spread_percent"] is not None else "-",
            r["goal"], {True: "met", False: "MISSED", None: ""}[r["met"]]])
    print_columns(lines, left=(0, 7))


def print_columns(lines, left):
    """Prints lines of cells. The columns whose numbers are in `left` are aligned to the left."""
    widths = [max(map(len, column)) for column in zip(*lines)]
    for line in lines:
        print("  ".join(cell.ljust(width) if i in left else cell.rjust(width)
                        for i, (cell, width) in enumerate(zip(line, widths))).rstrip(), flush=True)


def write_chart(rows, path, subtitle):
    """Writes a bar chart of metastore, etcd and the baseline. Each metric has its own scale."""
    colors = {"metastore": "#2a6fbb", "etcd": "#999999", "baseline": "#d9a441"}
    left, width, bar, gap = 220, 520, 14, 16
    parts, y = [], 60
    for r in rows:
        bars = [("metastore", r["metastore"], "metastore")]
        if r["etcd"] is not None:
            bars.append(("etcd", r["etcd"], "etcd"))
        if r["baseline_value"] is not None:
            bars.append((r["baseline"], r["baseline_value"], "baseline"))
        largest = max(value for _, value, _ in bars)
        parts.append(f'<text x="{left - 10}" y="{y + 11}" text-anchor="end">{r["metric"]}</text>')
        for name, value, color in bars:
            length = max(1, width * value / largest) if largest > 0 else 1
            parts.append(f'<rect x="{left}" y="{y}" width="{length:.0f}" height="{bar}" '
                         f'fill="{colors[color]}"/>')
            parts.append(f'<text x="{left + length + 6:.0f}" y="{y + 11}" fill="#444">'
                         f'{name} {number(value)} {r["unit"]}</text>')
            y += bar + 2
        y += gap
    with open(path, "w", encoding="utf-8") as f:
        f.write(f'<svg xmlns="http://www.w3.org/2000/svg" width="960" height="{y}" '
                'font-family="sans-serif" font-size="12">\n'
                '<rect width="100%" height="100%" fill="white"/>\n'
                '<text x="20" y="24" font-size="16">metastore compared with etcd</text>\n'
                f'<text x="20" y="42" fill="#444">{subtitle}</text>\n'
                + "\n".join(parts) + "\n</svg>\n")


def machine():
    with open("/proc/cpuinfo", encoding="ascii") as f:
        model = re.search(r"^model name\s*: (.*)$", f.read(), re.M)
    return (f"{model.group(1) if model else platform.machine()}, {os.cpu_count()} cores, "
            f"Linux {platform.release()}")
