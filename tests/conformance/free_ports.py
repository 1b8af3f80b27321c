#!/usr/bin/env python3
"""Prints that many free ports of 127.0.0.1: free_ports.py N"""
import socket
import sys

sockets = [socket.socket() for _ in range(int(sys.argv[1]))]
for one in sockets:
    one.bind(("127.0.0.1", 0))
print(*(one.getsockname()[1] for one in sockets))
