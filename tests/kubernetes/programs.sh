#!/bin/sh
# Usage: programs.sh [PACKAGE...]
#
# Prints the directory that holds the Kubernetes programs. This is KUBE_BIN if it is set. Otherwise,
# micromamba installs conda-forge's build of Kubernetes, and each PACKAGE, below build/.
set -eu
if [ -n "${KUBE_BIN:-}" ]; then
    echo "$KUBE_BIN"
    exit 0
fi

version=${KUBE_VERSION:-1.34}
prefix=$PWD/build/kubernetes-$version
for package in kubernetes-server kubernetes-client "$@"; do
    ! ls "$prefix/conda-meta/$package"-[0-9]* >/dev/null 2>&1 || continue
    if ! command -v micromamba >/dev/null; then
        echo "cannot install $package: install micromamba, or set KUBE_BIN to a directory with" \
            "the programs that tests/README.md lists" >&2
        exit 1
    fi
    command=create
    [ ! -d "$prefix/conda-meta" ] || command=install
    micromamba "$command" --yes --prefix "$prefix" --override-channels --channel conda-forge \
        "kubernetes-server=$version" "kubernetes-client=$version" "$@" >&2
done
echo "$prefix/bin"
