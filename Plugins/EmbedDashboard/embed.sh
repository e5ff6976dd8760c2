#!/bin/sh
# Writes UTF-8 files as raw Swift string literals: each PATH of FOLDER, and below manual/ each Markdown PAGE of ROOT as HTML.
#   embed.sh OUTPUT FOLDER PATH... [-- ROOT PAGE...]
set -eu
output=$1
plugin=$(cd "$(dirname "$0")" && pwd)
cd "$2"
shift 2
fence='########'
converted=$output.files

embed() {  # PATH
    printf 'DashboardAsset(path: #"%s"#, contents: %s"""\n' "$1" "$fence"
    # A literal would turn CR LF into LF, and may not hold a tab.
    sed -e "s/\\r/\\\\${fence}r/g" -e "s/\\t/\\\\${fence}t/g" -- "$1"
    printf '\n"""%s),\n' "$fence"
}

rm -rf "$converted"
mkdir -p "$converted/manual"
{
    echo 'extension DashboardAsset {'
    echo '    package static let all: [DashboardAsset] = ['
    while [ $# -gt 0 ] && [ "$1" != -- ]; do
        embed "$1"
        shift
    done
    if [ $# -gt 0 ]; then
        cd "$2"
        shift 2
    fi
    perl "$plugin/manual.pl" "$converted/manual" "$@"
    cd "$converted"
    find manual -type f | LC_ALL=C sort | while read -r path; do embed "$path"; done
    echo '    ]'
    echo '}'
} >"$output"
rm -r "$converted"
