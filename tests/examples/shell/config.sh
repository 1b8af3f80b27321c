#!/bin/sh
# Configuration that reloads itself: config.sh KEY. The watch begins before the first read, so that no
# change falls in between.
url=http://${STORE:-127.0.0.1:9121}$1
while :; do
    curl -fsSN "$url?watch=true" | while read -r line; do
        case $line in
        ": watching"* | "event: put") curl -fs -w '\n' "$url" ;;
        esac
    done
    sleep 1 # the node is away
done
