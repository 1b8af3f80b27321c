#!/bin/sh
# Configuration reloading. Usage: config.sh KEY
# The watch starts before the first read, so that no change is missed.
url=http://${STORE:-127.0.0.1:9121}$1
while :; do
    curl -fsSN "$url?watch=true" | while read -r line; do
        case $line in
        ": watching"* | "event: put") curl -fs -w '\n' "$url" ;;
        esac
    done
    sleep 1 # the node is unreachable, so wait before reconnecting
done
