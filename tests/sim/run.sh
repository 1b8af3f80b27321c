#!/usr/bin/env bash
# Usage: run.sh PROGRAM [OPTION]...
#
# Runs one shard of the simulation's seeds on each core, and stops at the first failure. The first
# line of output shows the base seed. Set MS_SEED to that value to replay the run.
set -u
program=$1
shift
seed=${MS_SEED:-$(od -An -N6 -tu8 /dev/urandom | tr -d ' ')}
shards=$(nproc)
output=$(mktemp -d)
pids=()
finish() {
    for pid in "${pids[@]}"; do
        kill "$pid" 2>/dev/null
    done
    rm -rf "$output"
}
trap finish EXIT
echo "sim: MS_SEED=$seed"
for ((i = 1; i <= shards; i++)); do
    MS_SEED=$seed "$program" --shard "$i/$shards" "$@" >"$output/$i" 2>&1 &
    pids[i]=$!
done
while [ ${#pids[@]} -gt 0 ]; do
    wait -n -p ended "${pids[@]}"
    status=$?
    for i in "${!pids[@]}"; do
        [ "${pids[i]}" = "$ended" ] || continue
        unset "pids[i]"
        if [ $status -ne 0 ]; then
            tail -n +2 "$output/$i"
            exit 1
        fi
    done
done
for ((i = 1; i <= shards; i++)); do
    tail -n +2 "$output/$i"
done
awk '/ seeds, no invariant broken$/ { seeds += $1 }
     / histories undecided / { undecided += $1; histories += $3 }
     END { printf "%d seeds, no invariant broken, %.2f%% of histories undecided\n",
                  seeds, 100 * undecided / histories }' "$output"/*
