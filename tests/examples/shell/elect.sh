#!/bin/sh
# Leader election: elect.sh NAME. Creating the key wins it; the leader writes it again before it runs out.
name=$1

# Writes the key under this condition, and notes its new ETag.
claim() {
    etag=$(curl -fs -m 2 -X PUT --data-raw "$name" -H "$1" -w '%header{etag}' \
        "http://${STORE:-127.0.0.1:9121}/elections/shell?ttl=3")
}

until claim 'If-None-Match: *'; do sleep 1; done
echo "$name leads"
while claim "If-Match: $etag"; do sleep 1; done
echo "$name leads no more"
exit 1
