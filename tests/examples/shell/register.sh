#!/bin/sh
# Service discovery. Usage: register.sh NAME ADDRESS
# The key has a TTL, so it expires shortly after this script exits.
while :; do
    curl -fsS -X PUT --data-raw "$2" "http://${STORE:-127.0.0.1:9121}/services/$1/$2?ttl=3"
    sleep 1
done
