#!/bin/sh
# A lock: lock.sh COMMAND... The command has a minute; `metastorectl lock` renews its lock instead.
url=http://${STORE:-127.0.0.1:9121}/locks/shell
until etag=$(curl -fs -X PUT -d "$$" -H 'If-None-Match: *' -w '%header{etag}' "$url?ttl=70"); do
    sleep 0.2
done
trap 'curl -fsS -X DELETE -H "If-Match: $etag" "$url"' EXIT
timeout 60 "$@"
