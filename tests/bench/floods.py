"""The part `floods`: the latency of one client's small writes while another client floods the node."""
import subprocess

from comparison import fill, interleaved, load, maintenance_server
from generators import Run
from report import print_columns

PUTS_PER_S = 200


def grpc(*arguments, **options):
    def flood(server, args):
        with Run(server, args, seconds=args.seconds, **load(*arguments, **options)) as run:
            return run.wait()["operations"] / run.wait()["seconds"]

    return flood


def reconnect(server, args):
    report = subprocess.check_output(["wrk", "-t1", "-c900", f"-d{args.seconds}", "-HConnection: close",
                                      f"{server.url(server.port)}/version"], text=True)
    return float(report.split("Requests/sec:")[1].split()[0])


# Each flood returns its own operations per second.
FLOODS = {
    "8,000 Puts on 1 connection": grpc("put", 1, 8000),
    "8,000 Puts on 64 connections": grpc("put", 64, 8000),
    "32 Puts of 1 MB": grpc("put", 4, 32, keys=100, value_bytes=1000000),
    "500 transactions of 128 Puts": grpc("txn", 4, 500),
    "8,000 Ranges": grpc("range", 8, 8000),
    "creation of 500,000 watches": grpc("idle", 9, 8, watches=500000),
    "events for 50,000 watches": grpc("fanout", 51, watches=50000),
    "900 reconnecting clients": reconnect,
}


def floods(results, directory, args):
    lines = [["flood", "server", "flood, per second", "other client: p50, ms", "p99, ms"]]
    # etcd takes no part, because it rejects writes during a flood of 8,000 Puts.
    names = [name for name, contender in args.contenders.items() if contender]
    for title, flood in FLOODS.items():
        for name in interleaved(names, args.rounds):
            with maintenance_server(directory, args, name) as server:
                fill(server, args, 10000, 128)
                with Run(server, args, "paced", rate=PUTS_PER_S) as other:
                    results.add(f"flood of {title}, rate", name, flood(server, args))
                    other.signal()
                    for figure in ("p50", "p99"):
                        results.add(f"flood of {title}, {figure}", name, other.wait()[f"{figure}_us"] / 1000)
        lines += [[title, name, *(f"{results.median(f'flood of {title}, {figure}', name):,.0f}"
                                  for figure in ("rate", "p50", "p99"))] for name in names]
    print_columns(lines, left=(0, 1))


PARTS = {"floods": floods}
