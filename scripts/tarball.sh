#!/usr/bin/env bash
# Makes the tarball of a built binary, and prints its path.
#   scripts/tarball.sh .build/release/sluice .build
set -euo pipefail
binary=$(realpath "$1")
folder=$(realpath "$2")
cd "$(dirname "$0")/.."

name=sluice-$("$binary" --version)-linux-x86_64
work=$(mktemp -d "$folder/tarball.XXXXXX")
trap 'rm -rf "$work"' EXIT

scripts/tarball-root.sh "$binary" "$work/$name"
tar --create --gzip --file "$work/$name.tar.gz" --sort=name --numeric-owner --owner=0 --group=0 -C "$work" "$name"
mv "$work/$name.tar.gz" "$folder/"
echo "$folder/$name.tar.gz"
