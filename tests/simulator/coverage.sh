#!/usr/bin/env bash
# Prints the line coverage of each directory, from the counters in DIR. Usage: coverage.sh DIR
set -euo pipefail
llvm-profdata-22 merge -o "$1/counts" "$1"/*.profraw
llvm-cov-22 show -instr-profile "$1/counts" "$1/metastore" raftd storaged >"$1/lines.txt"
llvm-cov-22 report -instr-profile "$1/counts" "$1/metastore" raftd storaged | tee "$1/files.txt" | awk '
    function add(name) { lines[name] += $8; missed[name] += $9 }
    $1 ~ /\.[ch]$/ { add("total"); if (split($1, path, "/") > 2) add(path[1] "/" path[2]); add(path[1]) }
    END { for (name in lines) printf "%-20s %6d lines %5.1f%%\n", name, lines[name], 100 - 100 * missed[name] / lines[name] }
' | sort
echo "$1/files.txt has each file, and $1/lines.txt each line"
