#!/usr/bin/python3 -B
"""Distributed lock. Usage: lock.py COMMAND...

The lock is not renewed, so the command's timeout is shorter than the lock's TTL.
"""
import subprocess
import sys

from store import client

lock = client.lock("python", ttl=70)
changes, stop_watching = client.watch(lock.key)
while not lock.acquire():
    next(changes)
stop_watching()
try:
    sys.exit(subprocess.call(sys.argv[1:], timeout=60))
finally:
    lock.release()
