#!/usr/bin/env bash
# Builds the image of packaging/image/Dockerfile with umoci, which needs no container engine and no root.
# Prints the path of the OCI archive.
#   scripts/image.sh .build/release/sluice .build
set -euo pipefail
binary=$(realpath "$1")
folder=$(realpath "$2")
cd "$(dirname "$0")/.."

version=$("$binary" --version)
work=$(mktemp -d "$folder/image.XXXXXX")
trap 'rm -rf "$work"' EXIT
image=$work/layout:sluice:latest

umask 022
scripts/image-root.sh "$binary" "$work/root"
mkdir -p "$work/data/var/lib/sluice"
tar --create --file "$work/layer.tar" --sort=name --numeric-owner --owner=0 --group=0 -C "$work/root" .
tar --append --file "$work/layer.tar" --numeric-owner --owner=10001 --group=10001 -C "$work/data" ./var/lib/sluice

umoci init --layout "$work/layout"
umoci new --image "$image"
umoci raw add-layer --image "$image" "$work/layer.tar"
# The same settings as in the Dockerfile. The OCI format has no health check.
umoci config --image "$image" \
    --config.user 10001:10001 \
    --config.env PATH=/usr/bin \
    --config.workingdir /etc/sluice \
    --config.volume /var/lib/sluice \
    --config.exposedports 1883/tcp --config.exposedports 8083/tcp \
    --config.exposedports 8090/tcp --config.exposedports 18083/tcp \
    --config.entrypoint sluice \
    --config.cmd start
umoci gc --layout "$work/layout"

archive=$folder/sluice_${version}_$(dpkg --print-architecture).oci.tar
tar --create --file "$archive" --sort=name --numeric-owner --owner=0 --group=0 -C "$work/layout" oci-layout index.json blobs
echo "$archive"
