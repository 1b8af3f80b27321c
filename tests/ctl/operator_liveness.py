"""The liveness oracle of the random operator: once the faults stop, each member of a majority must serve."""
import contextlib
import http.client
import json
import os
import time

from fixture import TIMEOUT_S, b64
from operator_fixture import ELECTION_TIMEOUT_MS
from operator_model import require

IS_TIMED = os.environ.get("MS_LONG") and not os.environ.get("SAN")
LIMIT_S = 10 * ELECTION_TIMEOUT_MS / 1000 if IS_TIMED else TIMEOUT_S


def watches_a_write(cluster, machine):
    """Returns whether a node accepts a watch and a write, and then delivers an event."""
    connection = http.client.HTTPConnection(machine.url.removeprefix("http://"), timeout=LIMIT_S)
    request = {"create_request": {"key": b64("/write/"), "range_end": b64("/write0")}}
    with contextlib.closing(connection), contextlib.suppress(OSError, http.client.HTTPException):
        connection.request("POST", "/v3/watch", json.dumps(request))
        with connection.getresponse() as response:
            results = (json.loads(line).get("result", {}) for line in response)
            return (response.status == 200 and next(results, {}).get("created") and cluster.write(machine)
                    and next(results, {}).get("events"))
    return False


def renews_a_lease(machine):
    lease = machine.call("lease/grant", TTL=TIMEOUT_S)
    renewal = lease and machine.call("lease/keepalive", ID=lease["ID"])
    return renewal and renewal.get("result", {}).get("TTL") and machine.call("lease/revoke", ID=lease["ID"])


class Liveness:
    """Makes the checks of all seeds, and remembers the slowest."""

    def __init__(self):
        self.checks, self.worst = 0, (0, "")

    def check(self, cluster, majority, situation):
        began = time.monotonic()
        for member in majority:
            for what, attempt in (("a write and its event", lambda: watches_a_write(cluster, member)),
                                  ("a read", lambda: cluster.read(member)),
                                  ("a renewal", lambda: renews_a_lease(member))):
                cluster.wait_for(f"{what} from {member}", attempt)
                elapsed_s = time.monotonic() - began
                require(elapsed_s <= LIMIT_S, "a majority did not serve in time",
                        f"{what} from {member} after {elapsed_s:.1f} s instead of {LIMIT_S} s")
                self.worst = max(self.worst, (elapsed_s, situation))
        self.checks += 1

    def __str__(self):
        return (f"liveness: {self.checks} checks; the worst took {self.worst[0] * 1000:.0f} ms of the "
                f"{LIMIT_S * 1000:.0f} ms allowed ({self.worst[1]})")
