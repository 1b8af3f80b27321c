#!/usr/bin/env bash
# Runs the console tests in a browser. Usage: run.sh BUILD [NAME]
# NAME selects NAME.mjs or NAME_test.mjs in this directory. Without NAME, all tests run.
# Missing dependencies are installed, and npm packages are kept under BUILD.
set -euo pipefail
here=$(dirname "$0")
MS_CONSOLE_DIR=$(realpath "$1")/console
export MS_CONSOLE_DIR

# Neither package has dependencies. Newer Playwright versions do not run on Debian 12's Node.js.
modules=(playwright-core@1.56.1 axe-core@4.14.1)

packages=(fonts-inter openssl python3)
command -v chromium >/dev/null || packages+=(chromium)
command -v npm >/dev/null || packages+=(nodejs npm)
"$here/../../deploy/install-deps.sh" "${packages[@]}"
MS_CHROMIUM=$(command -v chromium)
export MS_CHROMIUM

mkdir -p "$MS_CONSOLE_DIR"
if ! grep -qsxF "${modules[*]}" "$MS_CONSOLE_DIR/installed"; then
    npm install --prefix "$MS_CONSOLE_DIR" --ignore-scripts --no-audit --no-fund "${modules[@]}"
    echo "${modules[*]}" >"$MS_CONSOLE_DIR/installed"
fi

files=("$here"/*_test.mjs)
[ $# -lt 2 ] || files=("$here/$2"*.mjs)
status=0
for file in "${files[@]}"; do
    node --test-reporter=spec "$file" || status=1
done
exit $status
