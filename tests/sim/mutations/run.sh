#!/usr/bin/env bash
# Mutation testing: injects one bug at a time, and checks that a seeded test program detects it.
#
#   run.sh --cc "COMPILE" --link "LINK" [--libs "LIBS"] [--from DIR] [--args "ARGS"] [--seeds N]
#          [--timeout S] [--only "GLOB..."] [--unit DIR] [--scenario PROGRAM] OBJECT...
#   run.sh --check MUTATION-FILE...
#
# With --check, the script only verifies that each mutation still applies. It builds nothing.
#
# The OBJECTs make up the test program. The mutated source file is compiled with COMPILE and replaces
# its object. It is linked first, so that it also overrides a member of an archive.
#
# Each *.mutation file in DIR (by default this directory) contains, in this order:
#
#   - one line that describes the bug;
#   - optionally "@@ ARGS", with further arguments for the test program;
#   - "--- FILE", followed by text that occurs exactly once in FILE;
#   - "+++", followed by the replacement text.
#
# With --unit, each mutation names the unit test that must detect it, as "@@ FILE SUITE/TEST". FILE is
# relative to tests/unit/ and lacks "_test.c". TEST may contain wildcards. DIR holds the objects of
# the unit tests, which are linked before the OBJECTs.
#
# With --scenario, the OBJECTs make up metastore itself, which runs in the cluster simulator.
#
# The script prints a table. It exits with status 1 if a mutation is not detected, does not apply or
# does not compile. A failing seed counts as a detection only if the unchanged code passes it.
# The number of seeds limits the search. --timeout only ends a program that hangs.
set -u
here=$(cd "$(dirname "$0")" && pwd)
root=$(cd "$here/../../.." && pwd)

# Reads the mutation in file $1 into the variables file, find and replace, and splits the source
# file into the text `before` and `after` the quoted text. Fails unless that text occurs exactly once.
# The source is searched with =~, because ${content#*"$find"} takes quadratic time.
match_mutation() {
    local LC_ALL=C text content
    IFS= read -r -d '' text <"$1"
    [[ ${text%$'\n'} =~ $'\n--- '([^$'\n']+)$'\n'(.+)$'\n+++\n'(.+) ]] || return 1
    file=${BASH_REMATCH[1]} find=${BASH_REMATCH[2]} replace=${BASH_REMATCH[3]}
    [ -f "$root/$file" ] || return 1
    IFS= read -r -d '' content <"$root/$file"
    [[ $content =~ "$find"(.*) ]] || return 1
    after=${BASH_REMATCH[1]}
    before=${content:0:${#content}-${#find}-${#after}}
    [[ $after != *"$find"* ]]
}

# Applies the mutation in file $1, writes the result to $2, and prints the source file's name.
mutate() {
    local file find replace before after
    match_mutation "$1" || return 1
    printf '%s' "$before$replace$after" >"$2"
    echo "$file"
}

if [ "${1:-}" = --check ]; then
    shift
    status=0
    for path in "$@"; do
        match_mutation "$path" && continue
        echo "$path does not apply: its text must occur exactly once in the source file that it names"
        status=1
    done
    exit $status
fi

cc="" link="" libs="" from=$here args="" seeds=2000 timeout=1800 only="" unit="" scenario=""
while [ $# -gt 0 ]; do
    case $1 in
    --cc) cc=$2; shift 2 ;;
    --link) link=$2; shift 2 ;;
    --libs) libs=$2; shift 2 ;;
    --from) from=$(cd "$2" && pwd); shift 2 ;;
    --args) args=$2; shift 2 ;;
    --seeds) seeds=$2; shift 2 ;;
    --timeout) timeout=$2; shift 2 ;;
    --only) only=$2; shift 2 ;;
    --unit) unit=$2; shift 2 ;;
    --scenario) scenario=$2; shift 2 ;;
    *) break ;;
    esac
done
objects=("$@")
if [ -z "$cc" ] || [ -z "$link" ] || [ ${#objects[@]} -eq 0 ]; then
    echo "usage: run.sh --cc COMPILE --link LINK [--libs LIBS] [--from DIR] [--args ARGS] [--seeds N] [--timeout S] [--only GLOBS] [--unit DIR] [--scenario PROGRAM] OBJECT..." >&2
    exit 2
fi

# Ctrl+C reaches neither a background job nor the process group that its timeout command creates.
stop_jobs() {
    local job
    for job in $(jobs -rp); do
        # shellcheck disable=SC2046 # Each process ID is a word.
        kill "$job" $(pgrep -P "$job")
    done
}

work=$(mktemp -d)
trap 'stop_jobs; rm -rf "$work"' EXIT
cd "$root" || exit 2
first=${MS_SEED:-1} # Use the same seeds in every run, unless MS_SEED is set.

# Prints the command with which program $1 runs $2 seeds from `first`, or only seed $3.
seed_command() {
    if [ -n "$scenario" ]; then
        echo "tests/simulator/run.py $scenario ${3:-$first-$((first + $2 - 1))} --program $1 --first --jobs 1 --repeat 0"
    elif [ $# -eq 3 ]; then
        echo "$1 --seed $3"
    else
        echo "$1 --seeds $2"
    fi
}

# Succeeds if the unchanged code passes seed $2 with the arguments $1. A success is cached.
passes_unchanged() {
    local key
    key=$work/passes$(echo "$1 $2" | tr -c 'a-z0-9\n' -)
    (
        flock 9
        # shellcheck disable=SC2086
        [ -f "$key" ] || { $(seed_command "$work/unchanged" 1 "$2") $1 >/dev/null 2>&1 && touch "$key"; }
    ) 9>"$key.lock"
}

# Links unit test file $2 with the objects after $3, and runs its tests that match $3 in directory
# $1. Returns 1 if a test fails, and 2 if the program cannot be linked.
run_unit_test() {
    local dir=$1 file=$2 filter=$3 helper helpers=()
    shift 3
    for helper in "tests/unit/${file%%/*}"/*.c; do
        helper=${helper#tests/unit/}
        case $helper in *_test.c | *'*'*) ;; *) helpers+=("$unit/${helper%.c}.o") ;; esac
    done
    # shellcheck disable=SC2086
    $link -o "$dir/test" "$unit/${file}_test.o" "${helpers[@]}" "$@" $libs >"$dir/output" 2>&1 || return 2
    TMPDIR=$dir MS_SEED=$first timeout -k 5 "$timeout" "$dir/test" --jobs 1 --fail-fast \
        --filter "$filter" >"$dir/output" 2>&1 || return 1
}

# Prints the result of the compiled mutation $1, which names a unit test.
run_unit_mutation() {
    local dir=$work/$1 file filter state=missed started=$SECONDS
    read -r file filter < <(sed -n 's/^@@ //p' "$from/$1.mutation")
    run_unit_test "$dir" "$file" "$filter" "$dir/mutated.o" "${objects[@]}"
    case $? in
    1) run_unit_test "$dir" "$file" "$filter" "${objects[@]}" && state=caught || state=always ;;
    2) state=unlinkable ;;
    esac
    echo "$state $filter $first $((SECONDS - started))"
}

# Builds and runs one mutation. Writes one line to its result file: state, invariant, seed, seconds.
run_mutation() {
    local name=$1 dir=$work/$1 file object program_objects=() started elapsed status last state test_args
    mkdir -p "$dir"
    test_args="$args $(sed -n 's/^@@ //p' "$from/$name.mutation")"
    if ! file=$(mutate "$from/$name.mutation" "$dir/mutated.c"); then
        echo "stale - - 0" >"$dir/result"
        return
    fi
    if ! $cc -c -o "$dir/mutated.o" "$dir/mutated.c" >"$dir/output" 2>&1; then
        echo "uncompilable - - 0" >"$dir/result"
        return
    fi
    if [ -n "$unit" ]; then
        run_unit_mutation "$name" >"$dir/result"
        return
    fi
    program_objects=("$dir/mutated.o")
    for object in "${objects[@]}"; do
        case $object in
        *"${file%.c}.o") ;;
        *) program_objects+=("$object") ;;
        esac
    done
    # shellcheck disable=SC2086
    if ! $link -o "$dir/sim" "${program_objects[@]}" $libs >"$dir/output" 2>&1; then
        echo "unlinkable - - 0" >"$dir/result"
        return
    fi
    started=$(date +%s%N)
    # shellcheck disable=SC2086
    TMPDIR=$dir MS_SEED=$first timeout -k 5 "$timeout" $(seed_command "$dir/sim" "$seeds") $test_args >"$dir/output" 2>&1
    status=$?
    last=$(grep -a '^invariant=' "$dir/output" | tail -n 1)
    elapsed=$((($(date +%s%N) - started) / 100000000)) # in tenths of a second
    if [ $status -eq 1 ] && [ -n "$last" ]; then
        last=${last#invariant=}
        state=caught
        passes_unchanged "$test_args" "${last##*seed=}" || state=always
        echo "$state ${last%% *} ${last##*seed=} $((elapsed / 10)).$((elapsed % 10))" >"$dir/result"
    elif [ $status -eq 0 ]; then
        echo "missed - - $((elapsed / 10)).$((elapsed % 10))" >"$dir/result"
    else
        echo "unexpected status-$status - $((elapsed / 10)).$((elapsed % 10))" >"$dir/result"
    fi
}

names=()
read -r -a patterns <<<"${only:-*}"
for pattern in "${patterns[@]}"; do
    for path in "$from"/$pattern.mutation; do
        [ -f "$path" ] || { echo "run.sh: no mutation $pattern" >&2; exit 2; }
        name=$(basename "$path" .mutation)
        [[ " ${names[*]} " == *" $name "* ]] || names+=("$name")
    done
done

# Link the unchanged program, for passes_unchanged().
# shellcheck disable=SC2086 # $link and $libs each hold several words.
if [ -z "$unit" ] && ! $link -o "$work/unchanged" "${objects[@]}" $libs; then
    echo "run.sh: cannot link the unchanged test program" >&2
    exit 1
fi

jobs_max=$(nproc) begun=0
for name in "${names[@]}"; do
    while [ "$(jobs -rp | wc -l)" -ge "$jobs_max" ]; do
        wait -n
    done
    # A search in the cluster simulator can take an hour.
    [ -z "$scenario" ] || echo "searching for $name ($((++begun)) of ${#names[@]})" >&2
    run_mutation "$name" &
done
wait

failures=0
printf '%-36s %-28s %-20s %8s\n' mutation "invariant broken" seed seconds
for name in "${names[@]}"; do
    read -r state invariant seed seconds <"$work/$name/result"
    if [ "$state" = caught ]; then
        printf '%-36s %-28s %-20s %8s\n' "$name" "$invariant" "$seed" "$seconds"
        continue
    fi
    failures=$((failures + 1))
    case $state in
    missed) printf '%-36s %-28s %-20s %8s\n' "$name" "NOT DETECTED" "-" "$seconds" ;;
    always) printf '%-36s %s\n' "$name" "INCONCLUSIVE: seed $seed also fails without the mutation ($invariant)" ;;
    stale) printf '%-36s %s\n' "$name" "DOES NOT APPLY: its text does not occur exactly once in the source file" ;;
    *) printf '%-36s %s\n' "$name" "FAILED ($state $invariant)"; tail -n 20 "$work/$name/output" ;;
    esac
done
echo "${#names[@]} mutations, $((${#names[@]} - failures)) detected"
[ $failures -eq 0 ]
