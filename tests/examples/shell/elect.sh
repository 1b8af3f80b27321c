#!/bin/sh
# Leader election. Usage: elect.sh NAME
# The candidate that creates the key is the leader. It rewrites the key before the TTL expires.
name=$1

# Writes the key with the given precondition header, and stores the new ETag in $etag.
put_if() {
    etag=$(curl -fs -m 2 -X PUT --data-raw "$name" -H "$1" -w '%header{etag}' \
        "http://${STORE:-127.0.0.1:9121}/elections/shell?ttl=3")
}

until put_if 'If-None-Match: *'; do sleep 1; done
echo "$name is the leader"
while put_if "If-Match: $etag"; do sleep 1; done
echo "$name lost leadership"
exit 1
