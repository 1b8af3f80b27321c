#!/usr/bin/env python3
"""Prints that many free ports of 127.0.0.1, which no other caller gets for a minute: free_ports.py N

They lie above those that the kernel gives to connections, which could take one before its server does."""
import errno
import random
import socket
import sys


def claim(port):
    """Leaves a free port in TIME_WAIT: servers bind it with SO_REUSEADDR, and the next claim fails."""
    with socket.socket() as listener:
        try:
            listener.bind(("127.0.0.1", port))
        except OSError as error:
            if error.errno != errno.EADDRINUSE:
                raise
            return False
        listener.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        listener.listen()
        with socket.create_connection(listener.getsockname()) as client:
            listener.accept()[0].close()
            client.recv(1)  # the end that closes first is the one that waits
    return True


candidates = list(range(61000, 65536))
random.shuffle(candidates)
free = filter(claim, candidates)
print(*[next(free) for _ in range(int(sys.argv[1]))])
