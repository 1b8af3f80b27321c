#!/bin/sh
# Prints the path of an S3 server. Usage: server.sh minio|seaweedfs|rclone
#
# This is MINIO, SEAWEEDFS or RCLONE if it is set. Otherwise, micromamba installs conda-forge's build
# below build/.
set -eu
case $1 in
minio) variable=MINIO package=minio-server program=minio ;;
seaweedfs) variable=SEAWEEDFS package=seaweedfs program=weed ;;
rclone) variable=RCLONE package=rclone program=rclone ;;
*) echo "unknown S3 server $1; choose minio, seaweedfs or rclone" >&2 && exit 2 ;;
esac
prefix=$PWD/build/$1
given=$(printenv $variable || true)
if [ -z "$given" ] && [ ! -x "$prefix/bin/$program" ]; then
    if ! command -v micromamba >/dev/null; then
        echo "cannot install $1: install micromamba, or set $variable to the program" >&2
        exit 1
    fi
    micromamba create --yes --prefix "$prefix" --override-channels --channel conda-forge $package >&2
fi
echo "${given:-$prefix/bin/$program}"
