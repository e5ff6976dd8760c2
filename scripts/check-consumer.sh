#!/usr/bin/env bash
# Checks that another package can depend on RuleEngine by version: tags a clone of HEAD, then builds and runs
# Tests/Consumer against it.
set -euo pipefail
cd "$(dirname "$0")/.."
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT

git clone --quiet --bare --no-tags . "$work/sluice.git"
git -C "$work/sluice.git" tag 0.2.0 "$(git rev-parse HEAD)"
cp -r Tests/Consumer "$work/consumer"

export SLUICE_REPOSITORY=file://$work/sluice.git
swift build --package-path "$work/consumer" -debug-info-format none
output=$("$work/consumer/.build/debug/Consumer")
if [[ $output != '{"clientid":"c1","temp":31}' ]]; then
    echo "check-consumer: unexpected output: $output" >&2
    exit 1
fi
echo "check-consumer: $output"
