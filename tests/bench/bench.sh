#!/bin/sh
# Runs the benchmark. Usage: bench.sh BUILD [options of bench.py]
set -eu
export PYTHONDONTWRITEBYTECODE=1 # do not write __pycache__ into the source tree
exec python3 "$(dirname "$0")/bench.py" --build "$@"
