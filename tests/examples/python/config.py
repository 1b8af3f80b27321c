#!/usr/bin/python3 -B
"""Configuration that reloads itself: config.py KEY. The watch begins before the first read, so that no
change falls in between."""
import sys

from store import client

changes, _ = client.watch(sys.argv[1])
while True:
    for value in client.get(sys.argv[1]):
        print(value.decode(), flush=True)
    next(changes)
