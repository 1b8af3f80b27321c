"""Benchmarks of one node with many idle watches, and with many leases."""
import contextlib
import resource
import socket
import time

from generators import Run, measure
from servers import pss_mb_of, running
from single import wrk

STREAMS = 1000
EVENT_STREAMS = 10000
LEASES = 100000
RENEWALS_PER_S = 10000  # the rate at which clients renew LEASES leases with a TTL of 30 s


def idle_watches(server, args):
    return Run(server, args, "idle", watches=args.watches, calls=STREAMS, connections=11)


def grant(server, args, first, ttl):
    measure(server, args, "grant", leases=LEASES, first=first, ttl=ttl, connections=8, calls=1024)


def await_gauge(server, name, condition):
    while not condition(server.metric(name)):
        time.sleep(0.05)  # gauges can only be polled


def event_streams(results, server):
    _, hard_limit = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (hard_limit, hard_limit))
    before_mb = pss_mb_of(server.worker("apid"))
    with contextlib.ExitStack() as sockets:
        for i in range(EVENT_STREAMS):
            s = sockets.enter_context(socket.create_connection(("127.0.0.1", server.port), timeout=30))
            s.sendall(b"GET /watch/%d?watch=true HTTP/1.1\r\nHost: 127.0.0.1\r\n\r\n" % i)
            if not s.recv(4096).startswith(b"HTTP/1.1 200"):
                server.fail("rejected a server-sent event stream")
        results.add("memory per idle SSE stream", server.name,
                    (pss_mb_of(server.worker("apid")) - before_mb) * 1024 / EVENT_STREAMS)


def watch(results, servers, args):
    metastore = servers[0]
    with running([metastore]):
        event_streams(results, metastore)
    with running(servers[:2]) as both:
        for server in both:
            with idle_watches(server, args) as run:
                results.add("watches created", server.name, run.result()["per_second"])
                pid = server.worker("apid") if server is metastore else server.process.pid
                results.add("PSS with idle watches", server.name, pss_mb_of(pid))
    with running([metastore]):
        wrk(metastore, "put", 64, args.seconds)  # create the keys and fill the history
        for _ in range(args.rounds):
            results.add("PUT/s with idle watches", "before", wrk(metastore, "put", 64, args.seconds)[0])
            with idle_watches(metastore, args) as run:
                run.result()
                results.add("PUT/s with idle watches", "metastore",
                            wrk(metastore, "put", 64, args.seconds)[0])
            await_gauge(metastore, "etcd_debugging_mvcc_watcher_total", lambda count: count == 0)


def leases(results, servers, args):
    metastore = servers[0]
    with running([metastore]):
        grant(metastore, args, first=1, ttl=3600)
        for _ in range(args.rounds):
            quiet_us = wrk(metastore, "put", 1, args.seconds)[2]
            for metric in ("PUT p99 while leases are renewed", "PUT p99 while leases expire"):
                results.add(metric, "before", quiet_us)
            with Run(metastore, args, "renew", leases=LEASES, calls=1024, rate=RENEWALS_PER_S,
                     seconds=args.seconds) as run:
                results.add("PUT p99 while leases are renewed", "metastore",
                            wrk(metastore, "put", 1, args.seconds)[2])
                run.result()
        grant(metastore, args, first=LEASES + 1, ttl=5)
        await_gauge(metastore, "metastore_leases", lambda count: count < 2 * LEASES)
        while metastore.metric("metastore_leases") > LEASES:
            results.add("PUT p99 while leases expire", "metastore", wrk(metastore, "put", 1, 2)[2])


AT_MOST_1_MS_MORE = ("us", "before", "<= before + 1 ms", lambda m, e, y: m <= y + 1000)

# See report.rows_of() for the format.
GOALS = {
    "watches created": ("/s", None, "", None),
    "PSS with idle watches": ("MB", None, "< 200 MB", lambda m, e, y: m < 200),
    "PUT/s with idle watches": ("/s", "before", ">= 0.95 x before", lambda m, e, y: m >= 0.95 * y),
    "memory per idle SSE stream": ("KB", None, "< 20 KB", lambda m, e, y: m < 20),
    "PUT p99 while leases are renewed": AT_MOST_1_MS_MORE,
    "PUT p99 while leases expire": AT_MOST_1_MS_MORE,
}

PARTS = {"watch": watch, "leases": leases}
