"""kube-apiserver with three endpoints, while one member catches up over a slow link and while it is replaced."""
import contextlib
import http.client
import itertools
import shutil
import signal
import socket
import threading
import time

from control_plane import api, config_map, create_credentials, restart_api_server
from harness import DIR, METASTORE, METASTORECTL, STORE_ENVIRONMENT, main, processes, run, start, stop, wait_for

CLIENT_URLS = [f"http://127.0.0.1:{port}" for port in (2379, 22379, 32379)]
PEER_PORTS = (2380, 22380, 32380)
HIDDEN_PORT = 32381  # The third member listens here, behind the slow link.
SLOW_BYTES_PER_S = 400_000
CONFIG_MAPS = "/api/v1/namespaces/default/configmaps"
# As long as gRPC waits for a handshake, so that the writes outlast an attempt to connect.
WRITING_S = 20

is_slow = threading.Event()
names = (f"object-{number}" for number in itertools.count())


def copy(source, target):
    with contextlib.suppress(OSError):  # A node has stopped.
        while data := source.recv(16384):
            target.sendall(data)
            time.sleep(is_slow.is_set() * len(data) / SLOW_BYTES_PER_S)
    with contextlib.suppress(OSError):
        target.shutdown(socket.SHUT_RDWR)


def relay(listener):
    while near := listener.accept()[0]:
        try:
            far = socket.create_connection(("127.0.0.1", HIDDEN_PORT))
        except ConnectionError:
            near.close()
            continue
        for ends in ((near, far), (far, near)):
            ends[0].setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            threading.Thread(target=copy, args=ends, daemon=True).start()


def start_member(number, state="new"):
    start(f"m{number}", METASTORE + [
        f"--name=m{number}", f"--data-dir={DIR}/m{number}", f"--initial-cluster-state={state}",
        f"--listen-client-urls={CLIENT_URLS[number]}", f"--advertise-client-urls={CLIENT_URLS[number]}",
        f"--listen-peer-urls=http://127.0.0.1:{HIDDEN_PORT if number == 2 else PEER_PORTS[number]}",
        f"--initial-advertise-peer-urls=http://127.0.0.1:{PEER_PORTS[number]}",
        "--initial-cluster=" + ",".join(f"m{each}=http://127.0.0.1:{port}" for each, port in enumerate(PEER_PORTS)),
    ], STORE_ENVIRONMENT | {"METASTORE_LEADER_PRIORITY": str(int(number != 2))})


def get(path):
    with contextlib.closing(http.client.HTTPConnection(CLIENT_URLS[2].removeprefix("http://"), timeout=10)) as link:
        link.request("GET", path)
        return link.getresponse().read().decode()


def create(size=12):
    api.call("POST", CONFIG_MAPS, config_map(next(names), size))


def create_while_it_catches_up(state):
    is_slow.set()
    start_member(2, state)
    wait_for("the member responds", lambda: get("/livez"))
    end, durations = time.monotonic() + WRITING_S, []
    while (began := time.monotonic()) < end:
        create()
        durations.append(time.monotonic() - began)
        time.sleep(0.05)
    assert get("/readyz") != "ok\n", "the member caught up too early"
    is_slow.clear()
    wait_for("the member is ready", lambda: create() or get("/readyz") == "ok\n")
    return f"{len(durations)} objects, the slowest in {max(durations):.2f} s"


def startup():
    threading.Thread(target=relay, args=[socket.create_server(("127.0.0.1", PEER_PORTS[2]))], daemon=True).start()
    for number in range(3):
        start_member(number)
    create_credentials()
    restart_api_server("--etcd-servers=" + ",".join(CLIENT_URLS[1:]))
    wait_for("the default namespace exists", lambda: api.status("GET", "/api/v1/namespaces/default") == 200)
    return "ready"


def restarted_member():
    stop("m2", signal.SIGTERM)
    for _ in range(30):
        create(900_000)
    return create_while_it_catches_up("new")


def replaced_member():
    stop("m2", signal.SIGTERM)
    shutil.rmtree(f"{DIR}/m2")
    start("replace", [METASTORECTL, f"--endpoints={CLIENT_URLS[0]}", "member", "replace", "m2"])
    wait_for("the successor is added", lambda: "learner" in run(METASTORECTL, f"--endpoints={CLIENT_URLS[0]}", "status"))
    result = create_while_it_catches_up("existing")
    assert processes["replace"].wait(60) == 0
    return result


main(startup, restarted_member, replaced_member)
