#!/usr/bin/env bash
# Installs a server that Debian lacks from conda-forge in .deps/NAME, for the tests of `make soak`. Says nothing when it is there.
#   scripts/fetch-server.sh minio|mysql|seaweedfs|valkey
set -euo pipefail
cd "$(dirname "$0")/.."

name=${1:-}
case $name in
minio) package=minio-server program=minio ;;
mysql) package=mysql-server=9.6.0 program=mysqld ;;
seaweedfs) package=seaweedfs program=weed ;;
valkey) package=valkey-server program=valkey-server ;;
*) echo "fetch-server: name minio, mysql, seaweedfs or valkey" >&2 && exit 2 ;;
esac

[[ -x .deps/$name/bin/$program ]] && exit 0
installer=$(command -v micromamba mamba conda | head -n 1) || true
if [[ -z $installer ]]; then
    echo "fetch-server: $package comes from conda-forge; install micromamba, mamba or conda, and run this again" >&2
    exit 1
fi
timeout 900 "$installer" create --yes --quiet --prefix "$PWD/.deps/$name" --override-channels --channel conda-forge "$package"
