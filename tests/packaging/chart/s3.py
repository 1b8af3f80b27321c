"""Archives a release to MinIO, over TLS and with encryption, and restores it to a point in time."""
import json
import os
import time
from pathlib import Path

from harness import DIR, ENGINE, cleanups, main, wait_for
from minio_server import CREDENTIALS, URL, MinioServer
from release import State, client, create_secret, install, metastorectl, restore, startup
from runtime import GATEWAY

VALUES = {"storage": ENGINE, "resources": {"limits": {"memory": "384Mi"}},
          "extraArgs": ["--backup-archive-interval=1s"],
          "backup": {"enabled": False, "keySecret": "backup-key", "s3": {
              "url": URL, "endpoint": f"https://{GATEWAY}:9000", "credentialsSecret": "s3", "caSecret": "s3-ca"}}}


def wait_until_archived():
    """Writes a key, and waits until it is in the archives of all three members."""
    revision = int(json.loads(metastorectl("put", "/marker", "x", "--json"))["revision"])
    wait_for("the write is archived", lambda: 3 == sum(
        window["to_revision"] >= revision
        for window in json.loads(metastorectl("backup", "list", URL, "--json"))["restorable"]))
    return f"three members have revision {revision}"


def bootstrap_three():
    server = MinioServer(Path(DIR, "minio"), GATEWAY)
    cleanups.append(server.stop)
    wait_for("MinIO is ready", server.is_ready)
    create_secret("s3", **CREDENTIALS)
    create_secret("s3-ca", **{"ca.crt": server.certificate.read_text()})
    create_secret("backup-key", **{"backup.key": os.urandom(32).hex()})
    return install(VALUES)


def restore_to_the_time_before_a_mistake():
    metastorectl("put", "/setting", "good")
    State.backup_file, State.backed_up = URL, State.load.acknowledged.copy()
    second = int(time.time()) + 1
    wait_for("the next second starts", lambda: time.time() > second + 0.02)  # The server's clock is coarse.
    metastorectl("put", "/setting", "bad")
    wait_until_archived()
    summary = restore(VALUES, toTime=time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime(second)))
    assert client.request("GET", "/setting") == (200, b"good")
    return summary


main(startup, bootstrap_three, wait_until_archived, restore_to_the_time_before_a_mistake, wait_until_archived)
