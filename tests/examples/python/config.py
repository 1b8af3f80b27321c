#!/usr/bin/python3 -B
"""Configuration reloading. Usage: config.py KEY

The watch starts before the first read, so that no change is missed.
"""
import sys

from store import client

changes, _ = client.watch(sys.argv[1])
while True:
    for value in client.get(sys.argv[1]):
        print(value.decode(), flush=True)
    next(changes)
