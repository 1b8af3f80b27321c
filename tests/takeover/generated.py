#!/usr/bin/python3 -B
"""Generates takeovers. Each must be blocked before it touches etcd, or finish with an identical copy.

Run it with `make test-takeover T=generated`.
"""
import argparse
import collections
import concurrent.futures
import contextlib
import glob
import multiprocessing
import os
import pathlib
import random
import re
import shutil
import signal
import subprocess
import sys
import tempfile
import threading
import time
import traceback
import types

sys.path += [os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", name) for name in ("ctl", "lifetimes")]
os.environ |= {"GRPC_ENABLE_FORK_SUPPORT": "0", "GRPC_VERBOSITY": "NONE"}

from fixture import isolate, until
from obstacles import OBSTACLES
from run import ENGINES, STOP_INTERVAL_S, finish, prepare_process, reach, states
from state import Changes, assert_same
from surroundings import Site, can_filter

IDENTICAL, BLOCKED, OTHER = OUTCOMES = "finished and identical", "blocked beforehand", "anything else"
FLAGS = ["--enable-v2", "--snapshot-count=50", "--max-txn-ops=999", "--experimental-enable-lease-checkpoint",
         "--enable-grpc-gateway=false", "--auto-compaction-retention=24h"]
# Lets the test do the work of the stop command.
STOP_SCRIPT = 'touch "$0/stop"; until [ -e "$0/stopped" ]; do sleep 0.05; done'


def draw(rng, number):
    """Returns the plan of a case. Every third case has an obstacle, and the obstacles take turns."""
    choices = {
        "voters": [1, 3], "learners": [0, 0, 0, 0, 1], "targets": [1, 1, 3], "engine": ENGINES,
        "keys": [0, 0, 100, 2500], "changes": [0, 10, 40, 120], "login": ["none", "password", "certificate"],
        "addresses": ["all", "all", "one", "balancer", "switched balancer"], "moves_addresses": [False, True],
        "delay_s": [0, 0, 0, 0.003], "mirror": ["none", "once", "running", "restarted"], "writer": [False, True],
        "stop": ["SIGKILL", "SIGKILL", "SIGTERM", "slow"]}
    plan = {name: rng.choice(values) for name, values in choices.items()}
    # Authentication may be toggled before each of the three rounds of changes.
    plan |= {"toggles": [rng.random() < chance for chance in (0.8, 0.3, 0.2)],
             "flags": rng.sample(FLAGS, rng.randrange(3)), "target_flags": {}, "obstacle": ""}
    if number % 3 == 0:
        name = list(OBSTACLES)[(SEED + number // 3 * 7) % len(OBSTACLES)]
        if CAN_FILTER or not name.startswith("filtered"):
            plan |= OBSTACLES[name].needs | {"obstacle": name}
    return types.SimpleNamespace(**plan)


def prepare(site, plan, rng):
    """Changes the source before the mirror starts, while it is down and while it runs. Then plants the obstacle."""
    client = site.connect(site.voters[0])
    changes = Changes(client, rng)

    def change(round_number, count):
        # A standby keeps its authentication, so disabling it in the source would be an obstacle.
        if plan.login != "none" and plan.toggles[round_number] and (plan.mirror == "none" or not client.metadata):
            changes.toggle_authentication()
        changes.make(count)

    if plan.login != "none" or rng.random() < 0.5:
        changes.add_administrators()
    changes.fill(plan.keys)
    change(0, plan.changes)
    if plan.mirror == "once":
        finish(site.mirror("once", "--once"), "synchronized")
    elif plan.mirror == "restarted":
        mirror = site.mirror("killed")
        reach(mirror, rng.choice(["copying", "following"]))
        mirror.destroy()
    change(1, rng.choice([0, 3, 30]))
    if plan.mirror in ("running", "restarted"):
        reach(site.mirror("mirror"), "following")
    change(2, rng.choice([0, 3, 30]))
    if plan.obstacle:
        OBSTACLES[plan.obstacle].plant(site, client, rng)
    client.close()
    return changes.passwords


def blocker(command):
    """Returns the first blocker of a command that must have failed."""
    assert command.status() > 0, f"exit status {command.status()}; {command.log_tail()}"
    found = re.search("^blocker: (.*)", pathlib.Path(command.log_path).read_text(errors="replace"), re.M)
    assert found, f"a failure without a blocker; {command.log_tail()}"
    return found[1]


def write(client, done):
    """Writes keys with new leases until `done` is set. Returns the acknowledged keys with their revisions."""
    written = set()
    while not done.wait(0.02):
        key = b"/written/%d" % len(written)
        lease = client.attempt(["corrupt"], "LeaseGrant", TTL=3600)
        if lease and (response := client.attempt(["corrupt"], "Put", key=key, lease=lease.ID)):
            written.add((key, response.header.revision))
    return written


def stop_source(site, plan, command):
    stopped = pathlib.Path(site.directory, "stopped")
    if plan.addresses == "switched balancer":
        site.balancer.members = site.targets
    for member in site.learners + site.voters:
        if plan.stop == "slow":
            stopped.touch()
            time.sleep(STOP_INTERVAL_S)
            assert command.poll() is None, f"the takeover ended while {member.name} ran; {command.log_tail()}"
        member.process.send_signal(signal.SIGTERM if plan.stop == "SIGTERM" else signal.SIGKILL)
    stopped.touch()


def take_over(site, plan, expected, passwords):
    done = threading.Event()
    with concurrent.futures.ThreadPoolExecutor() as pool, contextlib.closing(site.connect(site.voters[-1])) as client:
        writer = plan.writer and pool.submit(write, client, done)
        try:
            command = site.mirror("takeover", "takeover", "--", "sh", "-c", STOP_SCRIPT, site.directory)
            until(lambda: os.path.exists(site.directory + "/stop") or command.poll() is not None, "the stop command")
        finally:
            done.set()
        assert command.poll() is None, f"ready, but the takeover failed; {command.log_tail()}"
        if writer:
            written, fenced = writer.result(), client.dump()
            expected = expected | {part: fenced[part] for part in ("revision", "keys", "events", "leases")}
            assert written <= {key[:2] for key in expected["keys"]}, "an acknowledged write is missing"
    stop_source(site, plan, command)
    finish(command, "promoted")
    for target in site.targets:
        assert_same(f"{target.name} differs from etcd", expected, site.dump(target))
    if passwords and expected["authentication"] == [False]:
        client = site.connect(site.targets[0])
        client.call("AuthEnable")  # No password can be tried without it.
        for user, password in passwords.items():
            assert list(client.tokens(user)) == [password], f"the password of {user} differs"


def check(site, plan, rng):
    """Returns one of the two correct outcomes and the blocker, or raises an exception."""
    site.start()
    passwords = prepare(site, plan, rng)
    source = site.voters[0]
    idle = [source] + site.targets[:1] * (plan.mirror in ("none", "once"))
    before = {member: site.dump(member) for member in idle}
    dry_run = site.mirror("dry-run", "takeover", "--dry-run")
    is_ready = "ready" in list(states(dry_run))
    for member in idle:
        assert_same(f"--dry-run changed {member.name}", before[member], site.dump(member))
    if is_ready:
        assert dry_run.status() == 0, dry_run.log_tail()
        assert not (plan.obstacle and OBSTACLES[plan.obstacle].must_block), "ready despite the obstacle"
        take_over(site, plan, before[source], passwords)
        return IDENTICAL, ""
    reason = blocker(dry_run)
    assert plan.obstacle, f"a blocker without an obstacle: {reason}"
    command = site.mirror("takeover", "takeover", "--", "false")
    assert "fenced" not in states(command), f"etcd was fenced despite the blocker: {reason}"
    blocker(command)
    assert_same("the blocked takeover changed etcd", before[source], site.dump(source))
    return BLOCKED, reason


def run_case(number):
    """Runs in a process of its own. Returns etcd's version, the obstacle and the outcome."""
    rng = random.Random(f"{SEED} {number}")
    etcd, plan = rng.choice(OPTIONS.etcd), draw(rng, number)
    directory, began = tempfile.mkdtemp(prefix="takeover-"), time.monotonic()
    try:
        if plan.obstacle.startswith("filtered"):
            isolate()
        with contextlib.ExitStack() as stack:
            outcome, detail = check(Site(plan, etcd, directory, stack), plan, rng)
        shutil.rmtree(directory)
    except Exception:
        outcome = OTHER
        detail = (f"\n{vars(plan)}\n{traceback.format_exc()}"
                  f"FAIL with MS_SEED={SEED} T=generated CASE={number}; the logs are in {directory}")
    finally:
        for path in glob.glob(directory + "/*/"):
            shutil.rmtree(path)
    print(f"{number}: etcd {VERSIONS[etcd]}, {plan.obstacle or 'no obstacle'}, {time.monotonic() - began:.0f} s: "
          f"{outcome}{detail and ': ' + detail}", flush=True)
    return VERSIONS[etcd], plan.obstacle or "none", outcome


def print_table(title, pairs):
    counts = collections.Counter(pairs)
    print(f"\n{title:22}", *OUTCOMES, sep="  ")
    for row in sorted({row for row, _ in counts}):
        print(f"{row:22}", *(f"{counts[row, outcome]:{len(outcome)}}" for outcome in OUTCOMES), sep="  ")


def main():
    print(f"MS_SEED={SEED}", flush=True)
    if not CAN_FILTER:
        print("SKIP: the packet filters need root, namespaces and iptables", flush=True)
    prepare_process()
    with multiprocessing.get_context("fork").Pool(OPTIONS.jobs, maxtasksperchild=1) as pool:
        results = pool.map(run_case, OPTIONS.numbers or range(1, OPTIONS.cases + 1), chunksize=1)
        pool.close()
        pool.join()
    print_table("obstacle", ((obstacle, outcome) for _, obstacle, outcome in results))
    print_table("etcd", ((version, outcome) for version, _, outcome in results))
    return any(outcome == OTHER for *_, outcome in results)


if __name__ == "__main__":
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--etcd", action="append", required=True, help="a source; give it once for each version")
    parser.add_argument("--cases", type=int, required=True)
    parser.add_argument("--jobs", type=int, default=5, help="how many cases run at once")
    parser.add_argument("numbers", nargs="*", type=int, help="run only these cases")
    OPTIONS = parser.parse_args()
    SEED, CAN_FILTER = int(os.environ.get("MS_SEED") or random.getrandbits(32)), can_filter()
    VERSIONS = {etcd: subprocess.check_output([etcd, "--version"], text=True).split()[2] for etcd in OPTIONS.etcd}
    sys.exit(main())
