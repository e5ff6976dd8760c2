#!/usr/bin/env bash
# Runs scenarios of the simulation, each in a process of its own, and counts them.
#   scripts/scenarios.sh .build/debug/Simulation FILE...
set -euo pipefail
readonly simulation=$1
shift

failed=0
for file in "$@"; do
    if ! "$simulation" --scenario "$file"; then
        failed=$((failed + 1))
        echo "  replay: $simulation --scenario $file --trace"
    fi
done
echo "scenarios: $(($# - failed)) passed, $failed failed"
[[ $failed -eq 0 ]]
