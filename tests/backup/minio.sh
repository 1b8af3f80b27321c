#!/bin/sh
# Prints the path of the MinIO server. This is MINIO if it is set. Otherwise, micromamba installs
# conda-forge's build below build/.
set -eu
prefix=$PWD/build/minio
if [ -z "${MINIO:-}" ] && [ ! -x "$prefix/bin/minio" ]; then
    if ! command -v micromamba >/dev/null; then
        echo "cannot install MinIO: install micromamba, or set MINIO to the program" >&2
        exit 1
    fi
    micromamba create --yes --prefix "$prefix" --override-channels --channel conda-forge minio-server >&2
fi
echo "${MINIO:-$prefix/bin/minio}"
