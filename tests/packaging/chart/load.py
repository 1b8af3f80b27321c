"""Clients that write continuously, and the check that no acknowledged write is lost."""
import base64
import http.client
import itertools
import json
import random
import socket
import threading
import time

from harness import wait_for

PORT = 9121
WRITER_COUNT = 3

key_numbers = itertools.count()


class Client:
    """A client of the REST API that reaches the members by the host name `name`."""

    def __init__(self, name, addresses, tls=None, port=PORT):
        self.name, self.addresses, self.tls, self.port, self.headers = name, addresses, tls, port, {}

    def log_in(self, user, password):
        self.headers = {"Authorization": "Basic " + base64.b64encode(f"{user}:{password}".encode()).decode()}

    def connect(self, address=None):
        addresses = [address] if address else self.addresses()
        if not addresses:
            raise ConnectionError(f"{self.name} has no address")
        connection = http.client.HTTPConnection(self.name, self.port)
        connection.sock = socket.create_connection((random.choice(addresses), self.port), 1)
        connection.sock.settimeout(10)
        if self.tls:
            connection.sock = self.tls.wrap_socket(connection.sock, server_hostname=self.name)
        connection.auto_open = False
        return connection

    def exchange(self, connection, method, path, body=None):
        connection.request(method, path, body, self.headers)
        response = connection.getresponse()
        return response.status, response.read()

    def request(self, method, path, body=None, address=None):
        """Sends a request on a new connection. Returns the status and the body of the response."""
        connection = self.connect(address)
        try:
            return self.exchange(connection, method, path, body)
        finally:
            connection.close()

    def members(self):
        """Returns the names of the members, in order. A learner's name is followed by a question mark."""
        status, body = self.request("POST", "/v3/cluster/member/list", b"{}")
        members = json.loads(body)["members"] if status == 200 else []
        return sorted(member.get("name", "") + "?" * member.get("isLearner", False) for member in members)

    def read_all(self, address, last_key):
        """Returns the load's keys up to last_key, with their values. A member reads from its own data."""
        pairs, after = {}, ""
        while last_key not in pairs:
            status, body = self.request("GET", f"/load/?prefix=true&limit=10000{after}", address=address)
            assert status == 200, f"reading from {address}: {status} {body}"
            page = json.loads(body)
            if not page:
                break
            pairs |= {item["key"]: base64.b64decode(item["value"]).decode() for item in page}
            after = "&after=" + page[-1]["key"]
        return pairs


class Load:
    """Writes new keys until it is stopped. `acknowledged` holds earlier writes that must also exist."""

    def __init__(self, client, acknowledged=()):
        self.client, self.acknowledged = client, dict(acknowledged)
        self.errors, self.longest_pause, self.last_success = 0, 0, time.monotonic()
        self.is_stopped = False
        self.writers = [threading.Thread(target=self.write, daemon=True) for _ in range(WRITER_COUNT)]
        for writer in self.writers:
            writer.start()

    def write(self):
        while not self.is_stopped:
            try:
                connection = self.client.connect()
                for _ in range(25):
                    key, value = f"/load/{next(key_numbers):08}", random.randbytes(50).hex()
                    if self.client.exchange(connection, "PUT", key, value.encode())[0] != 204:
                        raise ConnectionError
                    self.acknowledged[key] = value
                    self.longest_pause = max(self.longest_pause, time.monotonic() - self.last_success)
                    self.last_success = time.monotonic()
                    time.sleep(0.04)
                connection.close()
            except (OSError, http.client.HTTPException):
                self.errors += 1
                time.sleep(0.1)

    def stop(self):
        self.is_stopped = True
        for writer in self.writers:
            writer.join()

    def verify(self, addresses):
        """Checks that writes succeed, and that each member has every acknowledged write. Returns a summary."""
        count = len(self.acknowledged)
        wait_for("writes succeed", lambda: self.is_stopped or len(self.acknowledged) > count + 20)
        expected = self.acknowledged.copy()
        assert expected and addresses
        for address in addresses:
            lost = expected.items() - self.client.read_all(address, max(expected)).items()
            assert not lost, f"{address} lacks {len(lost)} acknowledged writes, such as {min(lost)[0]}"
        summary = (f"{len(expected)} writes on each of {len(addresses)} members; {self.errors} failed attempts, "
                   f"longest pause {self.longest_pause:.1f} s")
        self.errors, self.longest_pause = 0, 0
        return summary
