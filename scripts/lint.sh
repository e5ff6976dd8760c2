#!/usr/bin/env bash
# Runs ruff on Python files, mypy on those that are not tests, shellcheck on shell scripts,
# and eslint and tsc on the dashboard and the examples.
# Skips the files in scripts/lint-exempt.txt.
#   scripts/lint.sh .venv
set -euo pipefail
tools=$(realpath "$1")/bin
cd "$(dirname "$0")/.."

files() {  # PATHSPEC...
    git ls-files --cached --others --exclude-standard -- "$@" | grep -vxFf scripts/lint-exempt.txt
}

mapfile -t python < <(files '*.py')
mapfile -t typed < <(files '*.py' ':!Tests/')
mapfile -t shell < <(files '*.sh')

"$tools/ruff" check "${python[@]}"
# Imports of exempt files resolve, but their own problems are not reported.
MYPYPATH=Tests/Integration "$tools/mypy" --strict --allow-untyped-calls --follow-imports=silent \
    --cache-dir .build-cache/mypy "${typed[@]}"
shellcheck "${shell[@]}"
NODE_PATH=/usr/share/nodejs eslint -f unix Dashboard examples/*/*.js
tsc -p Dashboard/jsconfig.json
tsc -p examples/jsconfig.json
echo "lint: ${#python[@]} Python files (${#typed[@]} type-checked), ${#shell[@]} shell scripts and the JavaScript pass"
