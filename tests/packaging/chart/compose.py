"""Runs the services of deploy/compose.yaml, as `docker-compose config` resolves them, with runc."""
import json
import os
import re
import shutil

from harness import BUILD, DIR, ENGINE, kube, main, run, wait_for
from load import Client, Load
from runtime import ROOT, Container, Sandbox, bind, prepare, tmpfs

FILE = os.path.join(os.path.dirname(__file__), "../../../deploy/compose.yaml")

services, sandboxes, running, loads = {}, {}, {}, []


def addresses():
    return [sandbox.address for sandbox in list(sandboxes.values())]


client = Client("localhost", addresses)


def up(name):
    service, mounts = services[name], []
    for volume in service["volumes"]:
        path = f"{DIR}/volume-{volume['source']}"
        if not os.path.exists(path):  # Docker initializes a new volume from the image.
            run("cp", "--archive", ROOT + volume["target"], path)
        mounts.append(bind(path, volume["target"]))
    uid, gid = map(int, service["user"].split(":"))
    sandboxes[name] = Sandbox(os.urandom(6).hex())
    running[name] = Container(
        name, sandboxes[name], command=[], arguments=service["command"], environment=service["environment"],
        user={"uid": uid, "gid": gid}, mounts=[tmpfs("/dev/shm", service["shm_size"]), *mounts],
        is_read_only=service["read_only"], memory_bytes=int(service["mem_limit"]))


def down(name):
    assert running.pop(name).stop(60) == 0, f"{name} did not stop gracefully"
    sandboxes.pop(name).remove()


def is_healthy(name):
    assert running[name].is_running(), f"{name} has exited"
    return running[name].execute(*services[name]["healthcheck"]["test"][1:]).returncode == 0


def verify():
    wait_for("the services are healthy voters",
             lambda: all(map(is_healthy, services)) and client.members() == [*services], 120)
    if not loads:
        loads.append(Load(client))
    return loads[0].verify(addresses())


def configuration():
    os.environ["METASTORE_STORAGE"] = ENGINE
    services.update(json.loads(run(kube("docker-compose"), f"--file={FILE}", "config", "--format=json"))["services"])
    image = "metastore:" + re.search(r"\d+\.\d+\.\d+", run(f"{BUILD}/metastore", "--version"))[0]
    assert [service["image"] for service in services.values()] == [image] * 3
    assert all(port["host_ip"] == "127.0.0.1" for service in services.values() for port in service["ports"])
    return f"three services of {image}"


def bootstrap_three():
    prepare(lambda name: [sandbox.address for key, sandbox in list(sandboxes.items()) if key == name])
    up("node1")
    wait_for("node1 runs", lambda: running["node1"].execute("metastore", "--version").returncode == 0)
    assert not is_healthy("node1"), "a node without a cluster is healthy"
    up("node2")
    up("node3")
    summary = verify()
    for name, sandbox in sandboxes.items():
        assert Client(name, addresses).request("GET", "/missing", address=sandbox.address)[0] == 404, name
    return summary


def lose_a_volume():
    down("node1")
    shutil.rmtree(f"{DIR}/volume-node1")
    up("node1")
    return verify()


def down_and_up():
    for step in (down, up):
        for name in services:
            step(name)
    return verify()


main(configuration, bootstrap_three, lose_a_volume, down_and_up)
