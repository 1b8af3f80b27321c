#!/bin/sh
# Runs the worker $1 under callgrind.

# valgrind counts `rep movsb` and `rep stosb` once for each byte, so glibc must not use them.
never=0x7fffffff
export GLIBC_TUNABLES="${GLIBC_TUNABLES:+$GLIBC_TUNABLES:}glibc.cpu.x86_rep_movsb_threshold=$never:\
glibc.cpu.x86_rep_stosb_threshold=$never"

# The clock stands still during a turn, so a worker that polls it would never stop.
ulimit -t 120

exec valgrind --tool=callgrind --quiet --vgdb=no --instr-atstart=no --collect-systime=yes \
    --compress-strings=no --separate-recs=1 --separate-callers1=syscall \
    --callgrind-out-file="$1.profile" "$@"
