#!/usr/bin/python3 -B
"""Service discovery: register.py NAME ADDRESS. The key goes three seconds after this program does."""
import sys
import time

from store import client

name, address = sys.argv[1:]
while True:
    lease = client.lease(ttl=3)
    client.put(f"/services/{name}/{address}", address, lease)
    while lease.refresh() > 0:
        time.sleep(1)
