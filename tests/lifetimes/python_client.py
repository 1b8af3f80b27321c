"""An application of python3-etcd3. Usage: python_client.py CA CERTIFICATE PASSWORD LEASE_SECONDS ADDRESS...

It writes, reads, watches and renews a lease, and prints the reports that clients.py describes. The
library knows one member, reads its certificate once, and neither resumes a watch nor logs in again.
The application therefore reconnects after each renewal of its certificate, and moves to the next
member after a failure. It keeps its first token throughout.
"""
import itertools
import os
import queue
import sys
import threading
import time

import etcd3
import grpc

CA, CERTIFICATE, PASSWORD, LEASE_S, *ADDRESSES = sys.argv[1:]
KEY = "/app/counter"


def connect(address, **login):
    return etcd3.client(*address.split(":"), ca_cert=CA, cert_cert=CERTIFICATE, cert_key=CERTIFICATE, timeout=30,
                        grpc_options=[("grpc.enable_http_proxy", 0)], **login)


class Application:
    def __init__(self):
        with connect(ADDRESSES[0], user="app", password=PASSWORD) as client:
            self.token = client.metadata
            self.lease = client.lease(int(LEASE_S)).id
            self.revision = client.put("/app/python", "", lease=self.lease).header.revision

    def run_until_renewal(self, address):
        self.began = time.time()
        issued, responses = os.stat(CERTIFICATE).st_mtime_ns, queue.SimpleQueue()
        with connect(address) as client:
            client.metadata = self.token
            client.watcher = etcd3.watch.Watcher(etcd3.etcdrpc.WatchStub(client.channel), 30, metadata=self.token)
            client.add_watch_callback(KEY, responses.put, start_revision=self.revision + 1)
            while os.stat(CERTIFICATE).st_mtime_ns == issued:
                client.put(KEY, "python")
                assert next(client.refresh_lease(self.lease)).TTL > 0, "the lease expired"
                assert client.get("/app/python")[1], "the key of the lease is gone"
                while not responses.empty():
                    self.receive(responses.get())
                print("done requests", flush=True)
                self.began = time.time()
                time.sleep(0.1)

    def receive(self, response):
        if isinstance(response, Exception):
            raise response
        for event in response.events:
            self.revision = event.mod_revision
            print("event counter", event.version, flush=True)


def main():
    # The library's watch thread always ends with this exception when its channel is closed.
    threading.excepthook = lambda args: args.exc_type is ValueError or threading.__excepthook__(args)
    application = Application()
    for address in itertools.cycle(ADDRESSES):
        try:
            # Staying for longer than a token's lifetime shows that the next member knows of its use.
            for _ in range(5):
                application.run_until_renewal(address)
        except (etcd3.exceptions.ConnectionFailedError, grpc.RpcError) as error:
            cause = error if isinstance(error, grpc.RpcError) else error.__context__
            if cause.code() != grpc.StatusCode.UNAVAILABLE:
                raise
            print("failed", address, application.began, cause.details(), flush=True)


main()
