#!/bin/sh
# Distributed lock. Usage: lock.sh COMMAND...
# The lock is not renewed, so the command's timeout is shorter than the lock's TTL. For commands
# that run longer, use `metastorectl lock`.
url=http://${STORE:-127.0.0.1:9121}/locks/shell
until etag=$(curl -fs -X PUT -d "$$" -H 'If-None-Match: *' -w '%header{etag}' "$url?ttl=70"); do
    sleep 0.2
done
trap 'curl -fsS -X DELETE -H "If-Match: $etag" "$url"' EXIT
timeout 60 "$@"
