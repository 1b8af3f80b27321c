#!/usr/bin/env python3
"""Prints that many free ports of 127.0.0.1: free_ports.py N

They lie above those that the kernel gives to connections, which could take one before its server does."""
import contextlib
import random
import socket
import sys

ports = set()
while len(ports) < int(sys.argv[1]):
    with socket.socket() as probe, contextlib.suppress(OSError):
        probe.bind(("127.0.0.1", random.randrange(61000, 65536)))
        ports.add(probe.getsockname()[1])
print(*ports)
