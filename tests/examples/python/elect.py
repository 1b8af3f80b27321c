#!/usr/bin/python3 -B
"""Leader election. Usage: elect.py NAME

The candidate that creates the key is the leader for as long as it renews the key's lease.
"""
import sys
import time

from store import client

KEY = "/elections/python"
name = sys.argv[1]
changes, stop_watching = client.watch(KEY)
while not client.create(KEY, name, lease := client.lease(ttl=3)):
    next(changes)
stop_watching()
print(name, "is the leader", flush=True)
while lease.refresh() > 0:
    time.sleep(1)
sys.exit(f"{name} lost leadership")
