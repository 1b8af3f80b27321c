#!/usr/bin/env python3
"""Prints N free ports on 127.0.0.1, and reserves them for a minute. Usage: free_ports.py N

A program that calls free_ports() also holds its latest ports for as long as it runs, so that no other
test takes one while a server is down for a restart.

The ports are above the kernel's ephemeral range, so that no outgoing connection can take one before
the server binds it.
"""
import collections
import errno
import os
import random
import socket
import sys

HELD_MAX = 256
held = collections.deque()  # abstract Unix sockets that are named after ports, as in support/free_port.h


def reserve(port):
    """Reserves a port by holding its name and by leaving it in TIME_WAIT. Returns false if the port is in use.

    A server can still bind the port with SO_REUSEADDR, but another reservation fails.
    """
    with socket.socket(socket.AF_UNIX) as name, socket.socket() as listener:
        try:
            name.bind(f"\0metastore-test-port-{port}")
            listener.bind(("127.0.0.1", port))
        except OSError as error:
            if error.errno != errno.EADDRINUSE:
                raise
            return False
        listener.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        listener.listen()
        with socket.create_connection(listener.getsockname()) as client:
            listener.accept()[0].close()
            client.recv(1)  # the listening side must close first to enter TIME_WAIT
        # Closing is not enough: a child that another thread is starting holds a copy of the socket.
        listener.shutdown(socket.SHUT_RDWR)
        held.append(os.dup(name.fileno()))
    if len(held) > HELD_MAX:
        os.close(held.popleft())
    return True


def free_ports(count):
    ports = []
    while len(ports) < count:
        port = random.SystemRandom().randrange(61000, 65536)
        if reserve(port):
            ports.append(port)
    return ports


if __name__ == "__main__":
    print(*free_ports(int(sys.argv[1])))
