#!/usr/bin/python3 -B
"""Service discovery. Usage: register.py NAME ADDRESS

The key is attached to a lease, so it expires shortly after this program exits.
"""
import sys
import time

from store import client

name, address = sys.argv[1:]
while True:
    lease = client.lease(ttl=3)
    client.put(f"/services/{name}/{address}", address, lease)
    while lease.refresh() > 0:
        time.sleep(1)
