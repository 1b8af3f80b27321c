#!/usr/bin/env bash
# Runs the tests of this directory against each server. Usage: run.sh PART-OF-A-TEST-NAME SERVER...
set -eu
pattern=$1
shift
status=0
for server; do
    echo "== $server"
    program=$(tests/backup/server.sh "$server")
    env "S3_SERVER=$server" "${server^^}=$program" PYTHONPATH=tests/ctl \
        python3 -B -m unittest discover -v -s tests/backup -p '*_test.py' -k "$pattern" || status=1
done
exit $status
