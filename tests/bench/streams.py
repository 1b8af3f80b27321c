"""Benchmarks of streaming calls on one node: watches and lease keepalives."""
import contextlib
import json
import os
import resource
import socket
import subprocess
import time

from servers import pss_mb_of, running
from single import wrk

STREAMS = 1000
FANOUT = 1000
EVENT_STREAMS = 10000
LEASES = 100000
RENEWALS_PER_S = 10000  # the rate at which clients renew LEASES leases with a TTL of 30 s


def start_client(args, mode, server, *numbers):
    """Starts the client program streams.c in the given mode."""
    return subprocess.Popen([os.path.join(args.build, "tests/bench/streams"), mode, str(server.port),
                             *map(str, numbers)], stdin=subprocess.PIPE, stdout=subprocess.PIPE)


def read_result(client, server):
    return json.loads(client.stdout.readline() or server.fail(f"returned no result to the streams client in mode {client.args[1]}"))


def run(args, mode, server, *numbers):
    with start_client(args, mode, server, *numbers) as client:
        return read_result(client, server)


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
            with start_client(args, "idle", server, args.watches, STREAMS, 0) as client:
                results.add("watches created", server.name, read_result(client, server)["per_second"])
                pid = server.worker("apid") if server is metastore else server.process.pid
                results.add("PSS with idle watches", server.name, pss_mb_of(pid))
    with running(servers[:2]) as both:
        wrk(metastore, "put", 64, args.seconds)  # create the keys and fill the history
        for _ in range(args.rounds):
            for server in both:
                results.add("1000 watches of a key: delay p99", server.name,
                            run(args, "fanout", server, FANOUT, 100, args.seconds)["p99_ms"])
                results.add("1000 watches of a key: events", server.name,
                            run(args, "fanout", server, FANOUT, 0, args.seconds)["per_second"])
            results.add("PUT/s with idle watches", "before", wrk(metastore, "put", 64, args.seconds)[0])
            with start_client(args, "idle", metastore, args.watches, STREAMS, 0) as client:
                read_result(client, metastore)
                results.add("PUT/s with idle watches", "metastore",
                            wrk(metastore, "put", 64, args.seconds)[0])
            await_gauge(metastore, "etcd_debugging_mvcc_watcher_total", lambda count: count == 0)


def leases(results, servers, args):
    metastore = servers[0]
    with running(servers[:2]) as both:
        for server in both:
            run(args, "grant", server, LEASES, 1, 3600)
        for _ in range(args.rounds):
            for server in both:
                results.add("keepalives on 8 streams", server.name,
                            run(args, "renew", server, LEASES, 0, args.seconds)["per_second"])
            quiet_us = wrk(metastore, "put", 1, args.seconds)[2]
            for metric in ("PUT p99 while leases are renewed", "PUT p99 while leases expire"):
                results.add(metric, "before", quiet_us)
            with start_client(args, "renew", metastore, LEASES, RENEWALS_PER_S, args.seconds) as client:
                results.add("PUT p99 while leases are renewed", "metastore",
                            wrk(metastore, "put", 1, args.seconds)[2])
                read_result(client, metastore)
        run(args, "grant", metastore, LEASES, LEASES + 1, 5)
        await_gauge(metastore, "metastore_leases", lambda count: count < 2 * LEASES)
        while metastore.metric("metastore_leases") > LEASES:
            results.add("PUT p99 while leases expire", "metastore", wrk(metastore, "put", 1, 2)[2])


AT_MOST_1_MS_MORE = ("us", "before", "<= before + 1 ms", lambda m, e, y: m <= y + 1000)

# See report.rows_of() for the format.
GOALS = {
    "watches created": ("/s", None, "", None),
    "PSS with idle watches": ("MB", None, "< 200 MB", lambda m, e, y: m < 200),
    "PUT/s with idle watches": ("/s", "before", ">= 0.95 x before", lambda m, e, y: m >= 0.95 * y),
    "1000 watches of a key: delay p99": ("ms", None, "< 20 ms", lambda m, e, y: m < 20),
    "1000 watches of a key: events": ("/s", None, ">= 3 x etcd, >= 200000",
                                      lambda m, e, y: m >= max(200000, 3 * (e or 0))),
    "memory per idle SSE stream": ("KB", None, "< 20 KB", lambda m, e, y: m < 20),
    "keepalives on 8 streams": ("/s", None, ">= 50000", lambda m, e, y: m >= 50000),
    "PUT p99 while leases are renewed": AT_MOST_1_MS_MORE,
    "PUT p99 while leases expire": AT_MOST_1_MS_MORE,
}

PARTS = {"watch": watch, "leases": leases}
