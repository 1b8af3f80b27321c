#!/usr/bin/python3 -B
"""A lock: lock.py COMMAND... The command has a minute, and the lock a little longer."""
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
