#!/usr/bin/env bash
# Runs the console tests in a browser. Usage: run.sh BUILD [NAME]
# NAME selects NAME.mjs or NAME_test.mjs in this directory. Without NAME, all tests run.
# Missing dependencies other than Node.js are installed, and npm packages are kept under BUILD.
set -euo pipefail
here=$(dirname "$0")
MS_CONSOLE_DIR=$(realpath "$1")/console
export MS_CONSOLE_DIR

if ! command -v npm >/dev/null; then
    echo "the console tests need Node.js 26 or later, with npm" >&2
    exit 1
fi

packages=(fonts-inter openssl python3)
case ${MS_CONSOLE_VIA:=chromium} in
chromium | proxy) browser=chromium ;;
firefox) browser=firefox-esr ;;
*) echo "VIA must be chromium, proxy or firefox" >&2 && exit 1 ;;
esac
command -v $browser >/dev/null || packages+=("$browser")
"$here/../../deploy/install-deps.sh" "${packages[@]}"
MS_BROWSER=$(command -v $browser)
export MS_BROWSER MS_CONSOLE_VIA

mkdir -p "$MS_CONSOLE_DIR"
if ! cmp -s "$here/package.json" "$MS_CONSOLE_DIR/installed"; then
    cp "$here/package.json" "$MS_CONSOLE_DIR"
    # No package has dependencies, so the exact versions make a lock file unnecessary.
    npm install --prefix "$MS_CONSOLE_DIR" --engine-strict --include=dev --ignore-scripts --no-audit --no-fund
    cp "$here/package.json" "$MS_CONSOLE_DIR/installed"
fi

files=("$here"/*_test.mjs)
[ $# -lt 2 ] || files=("$here/$2"*.mjs)
status=0
for file in "${files[@]}"; do
    node --test-reporter=spec "$file" || status=1
done
exit $status
