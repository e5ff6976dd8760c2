#!/usr/bin/env bash
# Installs conda-forge's MinIO in .deps/minio, for the archive's tests in `make soak`. Says nothing when it is there.
set -euo pipefail
cd "$(dirname "$0")/.."

[[ -x .deps/minio/bin/minio ]] && exit 0
installer=$(command -v micromamba mamba conda | head -n 1) || true
if [[ -z $installer ]]; then
    echo "fetch-minio: MinIO comes from conda-forge; install micromamba, mamba or conda, and run this again" >&2
    exit 1
fi
timeout 900 "$installer" create --yes --quiet --prefix "$PWD/.deps/minio" --override-channels --channel conda-forge minio-server
