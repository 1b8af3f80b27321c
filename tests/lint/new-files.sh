#!/usr/bin/env bash
# Usage: new-files.sh BUILD CLANG-TIDY COMPILER-FLAG...
#
# Runs each language's linter on the files that were added after release 0.4.0, and the type checker
# on the console's modules among them. Missing linters are installed, from Debian or below BUILD.
set -euo pipefail
release=a43cc4cf
tools=$1/lint
clang_tidy=$2
shift 2

if ! git cat-file -e "$release" 2>/dev/null; then
    echo "SKIP: without the Git history, it is unknown which files are new"
    exit 0
fi
listed=$(git diff --name-only --diff-filter=A "$release" && git ls-files --others --exclude-standard)

# Runs a command on the added files that match a regular expression, if there are any.
on_added() {
    local pattern=$1
    shift
    { grep -E "$pattern" <<<"$listed" || true; } | xargs --no-run-if-empty "$@"
}

deploy/install-deps.sh "$clang_tidy" shellcheck golang-go
mkdir -p "$tools"
if ! cmp -s tests/lint/tools/package.json "$tools/installed"; then
    cp tests/lint/tools/package.json "$tools"
    npm install --prefix "$tools" --engine-strict --include=dev --ignore-scripts --no-audit --no-fund
    cp tests/lint/tools/package.json "$tools/installed"
fi
# ESLint looks for its packages beside the configuration.
cp tests/lint/tools/eslint.config.mjs "$tools"
PATH=$PWD/$tools/node_modules/.bin:$PWD/$tools/ruff/bin:$PATH
if ! command -v ruff >/dev/null; then
    if ! command -v micromamba >/dev/null; then
        echo "cannot install ruff: install it, or install micromamba" >&2
        exit 1
    fi
    micromamba create --quiet --yes --prefix "$PWD/$tools/ruff" --override-channels --channel conda-forge ruff=0.16
fi

status=0
on_added '\.c$' -P "$(nproc)" -I FILE "$clang_tidy" --quiet --checks='clang-analyzer-core.*' \
    --warnings-as-errors='*' FILE -- "$@" || status=1
on_added '\.py$' ruff check --quiet --no-cache --line-length 120 || status=1
on_added '\.sh$' shellcheck || status=1
on_added '\.m?js$' eslint --config "$tools/eslint.config.mjs" || status=1
unformatted=$(on_added '\.go$' /usr/bin/gofmt -d) || status=1
[ -z "$unformatted" ] || { echo "$unformatted" && status=1; }

# tsc also reports on the older modules that the new ones import. A line that names none of those fails.
types=$(on_added '^apid/.*\.js$' tsc --allowJs --checkJs --strict --noEmit --pretty false \
    --target esnext --module esnext --lib esnext,dom 2>&1) || true
older=$(git ls-tree -r --name-only "$release" apid/console/web)
! grep -v '^ \|^$' <<<"$types" | grep -vF "$older" || status=1

[ $status -ne 0 ] || echo "new files: clean"
exit $status
