#!/usr/bin/python3 -B
"""Leader election: elect.py NAME. Creating the key wins it, for as long as its lease is renewed."""
import sys
import time

from store import client

KEY = "/elections/python"
name = sys.argv[1]
changes, stop_watching = client.watch(KEY)
while not client.create(KEY, name, lease := client.lease(ttl=3)):
    next(changes)
stop_watching()
print(name, "leads", flush=True)
while lease.refresh() > 0:
    time.sleep(1)
sys.exit(f"{name} leads no more")
