#!/bin/sh
# Compares the meaning of AWS's settings with botocore. Usage: run.sh METASTORECTL CASES SEED
#
# The Python is BOTOCORE_PYTHON if that is set. Otherwise, micromamba installs conda-forge's botocore
# below build/. Debian 12's is too old to read an endpoint from the settings.
set -eu
prefix=$PWD/build/botocore
python=${BOTOCORE_PYTHON:-$prefix/bin/python}
if [ -z "${BOTOCORE_PYTHON:-}" ] && [ ! -x "$python" ]; then
    if ! command -v micromamba >/dev/null; then
        echo "cannot install botocore: install micromamba, or set BOTOCORE_PYTHON" >&2
        exit 1
    fi
    micromamba create --yes --prefix "$prefix" --override-channels --channel conda-forge botocore >&2
fi
PYTHONPATH=tests/ctl exec "$python" -B tests/aws/differential.py "$@"
