#!/usr/bin/python3 -B
"""Replaces three etcd members by three metastore members while clients use them.

Run it with `make test-takeover`. workload.go checks what the clients observe.
"""
import argparse
import contextlib
import functools
import glob
import json
import os
import random
import shutil
import signal
import subprocess
import sys
import tempfile
import time

sys.path += [os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", name) for name in ("ctl", "lifetimes")]

import fixture
from cluster import PASSWORD
from clusters import Clusters, Program
from databases import TTL_S, Databases
from fixture import until

STATES = ["copying", "following", "verified", "fenced", "drained", "promoted"]
VICTIMS = ["node", "raftd", "storaged", "apid", "cluster", "command"]
STOP_INTERVAL_S = 0.3  # long enough for the clients to notice if both clusters serve them
# While one thread of Patroni logs in again, its other threads send requests without a token.
LOGIN_ERRORS = "(?i)invalid auth token|user name is empty"
ENGINES = ["memory"] + ["rocksdb"] * (os.environ.get("ROCKSDB") != "0")


def states(command):
    """Yields the states that a command prints, and copies its output to its log."""
    for line in iter(command.line, ""):
        with open(command.log_path, "a") as log:
            print(f"{time.time():.3f} {line}", file=log)
        if state := json.loads(line).get("state"):
            yield state


def reach(command, state):
    assert state in states(command), f"the state {state} was not reached; {command.log_tail()}"


def finish(command, state):
    printed = list(states(command))
    assert command.status() == 0 and printed[-1:] == [state], f"{printed}; {command.log_tail()}"


def ask(workload, request):
    workload.stdin.write(request.encode() + b"\n")
    response = workload.line()
    assert response, workload.log_tail()
    return response


def take_over(clusters, workload, _rng):
    """Follows the migration guide: the mirror is still running when the takeover starts."""
    reach(clusters.mirror(), "following")
    ask(workload, "standby")
    finish(clusters.mirror("takeover", stop_interval_s=0), "promoted")


def interrupt(victim, state, is_delayed, aborts, clusters, workload, rng):
    """Kills a victim during a takeover, and then completes the takeover."""
    nodes = {"node": rng.sample(clusters.targets, 1), "cluster": clusters.targets}.get(victim, [])
    workers = [target.worker_pid(victim) for target in rng.sample(clusters.targets, rng.randint(1, 3))
               if victim in ("raftd", "storaged", "apid")]
    delay_s = is_delayed * 10 ** rng.uniform(-3, -0.5)  # some steps take only milliseconds
    print(f"kill {victim} {delay_s * 1000:.0f} ms after {state}{', abort' * aborts}; ", end="", flush=True)
    # Without a stop command, the takeover cannot get past the point up to which it can be aborted.
    command = clusters.mirror("takeover", stop_interval_s=None if aborts else STOP_INTERVAL_S)
    reach(command, "copying")
    ask(workload, "standby")
    if state != "copying":
        reach(command, state)
    time.sleep(delay_s)
    for pid in workers:
        os.kill(pid, signal.SIGKILL)
    for node in nodes:
        node.process.kill()
    for node in nodes:
        node.process.destroy()
        node.start()
    if victim == "command" or aborts:
        command.destroy()
    else:
        list(states(command))
        print(f"exit status {command.status()}; ", end="", flush=True)
        assert command.status() >= 0, command.log_tail()
    for target in clusters.targets:
        until(lambda: target.is_healthy(), target.name, 0.1)
    if aborts:
        finish(clusters.mirror("takeover", "--abort"), "aborted")
        ask(workload, "etcd")
    if command.status() != 0:
        finish(clusters.mirror("takeover", stop_interval_s=STOP_INTERVAL_S), "promoted")


def under_load(switch, etcd, password, directory, stack, rng):
    engine = rng.choice(OPTIONS.engines or ENGINES)
    version = subprocess.check_output([etcd, "--version"], text=True).split()[2]
    print(f"etcd {version}, {engine} engine; ", end="", flush=True)
    clusters = Clusters(directory, stack, etcd, engine, OPTIONS.data_mb, password)
    workload = Program(clusters, "workload", OPTIONS.workload, clusters.pki.root_file, clusters.certificate, password,
                       str(OPTIONS.data_mb), clusters.source_urls, clusters.target_urls,
                       MS_SEED=str(rng.getrandbits(32)))
    assert workload.line() == "started", workload.log_tail()
    ask(workload, "etcd")
    switch(clusters, workload, rng)
    ask(workload, "metastore")
    summary = "{operations} operations, {events} events, {leases} leases"
    if switch is take_over:
        summary += "; writes paused for {pause_s:.2f} s ({reconnected_s:.2f} s at etcd's addresses)"
    return summary.format(**json.loads(ask(workload, "check")))


def under_patroni(password, directory, stack, rng):
    clusters = Clusters(directory, stack, OPTIONS.etcd, rng.choice(OPTIONS.engines or ENGINES), password=password)
    databases = Databases(clusters, os.path.abspath(OPTIONS.patroni), 2, stack, password)
    databases.begin()
    databases.check()
    # metastore does not accept etcd's tokens. If the first request to fail is a renewal, Patroni 3.0
    # demotes its primary instead of logging in again, unless it is paused.
    databases.pause(bool(password))
    # etcd stops slowly, so that Patroni meets the fence, a lost quorum and closed ports.
    command = clusters.mirror("takeover", stop_interval_s=1.5)
    reach(command, "fenced")
    databases.write()  # gives Patroni a new position to store
    finish(command, "promoted")
    # The leader key outlives this time only if Patroni renews its lease at metastore.
    expiry = time.monotonic() + 1.5 * TTL_S
    until(clusters.members[0].is_address_healthy, "metastore to listen on etcd's address")
    until(lambda: databases.check(LOGIN_ERRORS) or time.monotonic() > expiry, "the TTL to pass", 1)
    databases.pause(False)
    databases.check(LOGIN_ERRORS)
    databases.wait_for_primary([databases.primary], 1, "replica")
    return "the primary kept its leader key and its session"


def switches(rng):
    """Yields the switch of each round. The first 20 rounds include every victim and every state."""
    while True:
        kills = [("command", state, False, False) for state in STATES]
        kills += [("command", state, False, True) for state in ("fenced", "drained")]
        kills += [(victim, rng.choice(STATES[:-1]), True, rng.random() < 0.5) for victim in VICTIMS]
        kills += [(rng.choice(VICTIMS), state, True, False) for state in STATES[2:]]
        rng.shuffle(kills)
        for number, kill in enumerate(kills):
            if number % 9 == 0:
                yield take_over
            yield functools.partial(interrupt, *kill)


def run(name, scenario, seed):
    print(f"{name}: ", end="", flush=True)
    directory = tempfile.mkdtemp(prefix="takeover-")
    os.chmod(directory, 0o711)  # Patroni may run as another user
    try:
        with contextlib.ExitStack() as stack:
            print(scenario(directory, stack, random.Random(f"{seed} {name}")), flush=True)
    except BaseException:
        print(f"FAIL with MS_SEED={seed} T={name}; the logs are in {directory}", flush=True)
        raise
    finally:
        for path in glob.glob(directory + "/*/"):
            shutil.rmtree(path, ignore_errors=True)
    shutil.rmtree(directory, ignore_errors=True)


def prepare_process():
    """Makes SIGTERM clean up, and removes the variables that would affect the servers and their clients."""
    signal.signal(signal.SIGTERM, lambda *_: sys.exit("terminated"))
    for name in list(os.environ):
        if name.startswith(("ETCD_", "METASTORE_")) or name.lower().endswith("_proxy"):
            del os.environ[name]


def main():
    seed = int(os.environ.get("MS_SEED") or random.getrandbits(32))
    print(f"MS_SEED={seed}", flush=True)
    prepare_process()
    fixture.TIMEOUT_S += OPTIONS.data_mb
    scenarios = {str(number): functools.partial(under_load, switch, OPTIONS.etcd, "")
                 for number, switch in zip(range(1, OPTIONS.rounds + 1), switches(random.Random(seed)))}
    scenarios |= {"debian": functools.partial(under_load, take_over, "etcd", ""),
                  "auth": functools.partial(under_load, take_over, OPTIONS.etcd, PASSWORD),
                  "patroni": functools.partial(under_patroni, ""),
                  "patroni-auth": functools.partial(under_patroni, PASSWORD)}
    for name in OPTIONS.scenarios or scenarios:
        run(name, scenarios[name], seed)


if __name__ == "__main__":
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--etcd", required=True, help="etcd 3.5 or later; the scenario debian uses the PATH instead")
    parser.add_argument("--workload", required=True, help="the program built from workload.go")
    parser.add_argument("--patroni", required=True, help="the unpacked packages of Patroni")
    parser.add_argument("--rounds", type=int, required=True)
    parser.add_argument("--data-mb", type=int, required=True, help="how much data etcd holds")
    parser.add_argument("--engine", dest="engines", action="append", choices=ENGINES, help="default: a random one")
    parser.add_argument("scenarios", nargs="*", help="round numbers, debian, auth, patroni or patroni-auth")
    OPTIONS = parser.parse_args()
    main()
