"""Stores the results of the scale benchmark as JSON, as a table and as SVG plots."""
import json
import math
import os
import time

TITLES = {"objects": ("Objects of 15 kB", "GB"), "small": ("Small keys", "million keys")}
COLORS = {"metastore": "#2a6fbb", "etcd": "#888888"}


def maintenance_rows(name):
    return [(name, "seconds", f"{name}, s", True), (name, "failed", "  failed requests", False),
            (name, "elections", "  elections", False), (name, "slowest_write_ms", "  slowest write, ms", False)]


# The measurement, its figure, the label, and whether the figure has a plot.
ROWS = [
    ("write", "per_second", "writes per second", True),
    ("write", "cpu_us", "server CPU per write, us", True),
    ("write", "failed", "failed writes", False),
    ("footprint", "memory_mb", "resident memory, MB", True),
    ("member removal", "peak_memory_mb", "peak resident memory, MB", False),
    ("footprint", "disk_mb", "disk space, MB", True),
    ("footprint", "disk_percent", "disk space, % of the values", False),
    ("restart", "seconds", "time to serve after kill -9, s", True),
    ("list", "first_ms", "list, first page, ms", True),
    ("list", "next_ms", "list, further page (median), ms", True),
    ("list", "slowest_next_ms", "list, slowest further page, ms", False),
    ("cold list", "next_ms", "list, further page from disk, ms", False),
    ("keys_only", "first_ms", "keys_only, first page, ms", False),
    ("keys_only", "next_ms", "keys_only, further page, ms", True),
    ("count_only", "ms", "count_only, ms", True),
    ("kube-apiserver", "seconds", "kube-apiserver ready, s", False),
    ("kube-apiserver", "store_cpu_s", "  CPU time of the store, s", False),
    *maintenance_rows("catch-up"), *maintenance_rows("backup"), *maintenance_rows("hash check"),
]


def text_of(value):
    if value is None:
        return "-"
    if isinstance(value, str):
        return value
    return f"{value:,.0f}" if isinstance(value, int) or value >= 100 else f"{value:.3g}"


def log_scale(low, high, start, end):
    """Returns a function that maps values from low to high onto coordinates, logarithmically."""
    span = math.log(high / low)
    return lambda value: start + (end - start) * (math.log(value / low) / span if span else 0.5)


def plot(label, lines):
    """Returns the SVG elements of one plot. `lines` maps a server to its (size, value) points."""
    points = [point for line in lines.values() for point in line]
    sizes = sorted({size for size, _ in points})
    lowest = math.floor(math.log10(min(value for _, value in points)))
    highest = math.floor(math.log10(max(value for _, value in points))) + 1
    x_of, y_of = log_scale(sizes[0], sizes[-1], 85, 275), log_scale(10 ** lowest, 10 ** highest, 170, 35)
    parts = [f'<text x="20" y="16" font-weight="bold">{label}</text>']
    for tick in (10 ** exponent for exponent in range(lowest, highest + 1)):
        parts.append(f'<path d="M65 {y_of(tick):.0f}H300" stroke="#ddd"/>'
                     f'<text x="60" y="{y_of(tick) + 4:.0f}" text-anchor="end" fill="#666">{text_of(tick)}</text>')
    parts += [f'<text x="{x_of(size):.0f}" y="198" text-anchor="middle">{size:g}</text>' for size in sizes]
    for server, line in lines.items():
        path = " ".join(f"{x_of(size):.0f},{y_of(value):.0f}" for size, value in line)
        parts.append(f'<g fill="{COLORS[server]}">'
                     f'<polyline points="{path}" fill="none" stroke="{COLORS[server]}" stroke-width="2"/>')
        for size, value in line:
            is_highest = all(value >= other for at, other in points if at == size)
            x, y = x_of(size), y_of(value)
            parts.append(f'<circle cx="{x:.0f}" cy="{y:.0f}" r="3"/><text x="{x:.0f}" '
                         f'y="{y + (-7 if is_highest else 15):.0f}" text-anchor="middle">{text_of(value)}</text>')
        parts.append("</g>")
    return "\n".join(parts)


class Results:
    """The figures by kind of data, server, size and measurement."""

    def __init__(self, directory, machine, versions, append):
        self.dir, self.began = directory, time.monotonic()
        self.data = {"machine": machine, "versions": {}, "results": {}}
        self.started = set()
        os.makedirs(directory, exist_ok=True)
        if append and os.path.exists(f"{directory}/scale.json"):
            with open(f"{directory}/scale.json", encoding="utf-8") as file:
                self.data = json.load(file)
        self.data["versions"] |= versions

    def elapsed_s(self):
        return time.monotonic() - self.began

    def add(self, kind, server, size, name, figures):
        """Records a measurement, and rewrites the files."""
        servers = self.data["results"].setdefault(kind, {})
        if (kind, server) not in self.started:
            self.started.add((kind, server))
            servers[server] = {}
        servers[server].setdefault(f"{size:g}", {})[name] = figures
        for file_name, text in (("scale.json", json.dumps(self.data, indent=1)), ("scale.txt", self.table()),
                                (f"scale-{kind}.svg", self.plots(kind))):
            with open(f"{self.dir}/{file_name}", "w", encoding="utf-8") as file:
                file.write(text + "\n")

    def errors(self):
        return [f"FAILED: {server}, {kind}, size {size}: {name}: {figures['error']}"
                for kind, servers in self.data["results"].items() for server, sizes in servers.items()
                for size, step in sizes.items() for name, figures in step.items() if "error" in figures]

    def caption(self):
        return "; ".join([*self.data["versions"].values(), self.data["machine"]])

    def table(self):
        text = [self.caption()]
        for kind, servers in self.data["results"].items():
            columns = sorted(((size, server) for server in servers for size in servers[server]),
                             key=lambda column: float(column[0]))
            lines = [[", ".join(TITLES[kind]), *(size for size, _ in columns)],
                     ["", *(server for _, server in columns)]]
            for name, figure, label, _ in ROWS:
                cells = [servers[server][size].get(name, {}) for size, server in columns]
                if any(cells):
                    lines.append([label, *("FAILED" if "error" in cell else text_of(cell.get(figure))
                                           for cell in cells)])
            text += ["", *(line[0].ljust(34) + "".join(cell.rjust(11) for cell in line[1:]) for line in lines)]
        return "\n".join([*text, "", *self.errors()])

    def plots(self, kind):
        panels = []
        for name, figure, label, has_plot in ROWS:
            lines = {server: [(float(size), step[name][figure]) for size, step in sizes.items()
                              if step.get(name, {}).get(figure)]
                     for server, sizes in self.data["results"][kind].items()}
            if has_plot and any(lines.values()):
                panels.append(f'<g transform="translate({len(panels) % 3 * 320},{60 + len(panels) // 3 * 220})">\n'
                              f"{plot(label, lines)}</g>")
        legend = " ".join(f'<tspan fill="{COLORS[server]}">&#9679; {server}</tspan>'
                          for server in self.data["results"][kind])
        return (f'<svg xmlns="http://www.w3.org/2000/svg" width="960" height="{60 + (len(panels) + 2) // 3 * 220}" '
                'font-family="sans-serif" font-size="12">\n<rect width="100%" height="100%" fill="white"/>\n'
                f'<text x="20" y="24" font-size="16">{TITLES[kind][0]}, by size in {TITLES[kind][1]} '
                f'(logarithmic axes) {legend}</text>\n<text x="20" y="44" fill="#444">{self.caption()}</text>\n'
                + "\n".join(panels) + "\n</svg>")
