#!/bin/sh
# Writes UTF-8 files as raw Swift string literals.
#   embed.sh OUTPUT FOLDER PATH...
set -eu
output=$1
cd "$2"
shift 2
fence='########'

{
    echo 'extension DashboardAsset {'
    echo '    package static let all: [DashboardAsset] = ['
    for path in "$@"; do
        printf 'DashboardAsset(path: #"%s"#, contents: %s"""\n' "$path" "$fence"
        # A literal would turn CR LF into LF, and may not hold a tab.
        sed -e "s/\\r/\\\\${fence}r/g" -e "s/\\t/\\\\${fence}t/g" -- "$path"
        printf '\n"""%s),\n' "$fence"
    done
    echo '    ]'
    echo '}'
} >"$output"
