#!/usr/bin/env bash
# Writes Sluice's licence, and the notices of the code that is linked into the binary or shipped beside it.
# The shared libraries of the system have theirs in their own Debian packages.
#   scripts/notices.sh .build/release/sluice ROOT/usr/share/doc/sluice
set -euo pipefail
build=$(dirname "$(realpath "$1")")
folder=$(realpath -m "$2")
cd "$(dirname "$0")/.."

copy() {  # FILE NAME
    install -D -m 644 "$1" "$folder/licenses/$2"
}

install -D -m 644 LICENSE "$folder/copyright"

# The Swift packages whose objects are in the linker's list, and the libraries that those modules bundle.
checkouts=$build/../../checkouts
modules=$(grep -oE '[^/]+\.build/' "$build/sluice.product/Objects.LinkFileList" | sed 's|\.build/$||' | sort -u)
manifest=$(tr -d ' \n' <Package.swift)
for module in $modules; do
    # This package's own targets.
    ! grep -qE "(module|program|library|cTarget)\(\"([A-Za-z]+/)?$module\"" <<<"$manifest" || continue
    source=$(find -H "$checkouts" -mindepth 3 -maxdepth 3 -type d -path "*/Sources/$module" -print -quit)
    [[ -n $source ]] || { echo "notices: no package in $checkouts has the module $module" >&2 && exit 1; }
    package=${source%/Sources/*}
    while read -r file; do
        copy "$file" "${package##*/}/${file#"$package"/}"
    done < <(find "$package" "$source" -maxdepth 1 -type f \( -name 'LICENSE*' -o -name 'NOTICE*' \))
done

copy "$(dirname "$(readlink -f "$(command -v swift)")")/../share/swift/LICENSE.txt" swift-runtime/LICENSE.txt

# The LGPL is a set of permissions on top of the GPL, and asks for a copy of both.
[[ -f .deps/raft/copyright ]] || { echo "notices: copy libraft's LICENSE to .deps/raft/copyright" >&2 && exit 1; }
copy .deps/raft/copyright libraft/copyright
copy /usr/share/common-licenses/LGPL-3 libraft/LGPL-3
copy /usr/share/common-licenses/GPL-3 libraft/GPL-3

cat >"$folder/NOTICE" <<TEXT
Sluice is licensed under the Apache License 2.0; see the file copyright.

It is linked statically with libraft (https://github.com/cowsql/raft), which is covered by the GNU Lesser General Public
License, version 3, with a linking exception. It also contains Swift packages, and ships with Swift's runtime libraries.
Their licences and notices are in licenses/:

$(find "$folder/licenses" -mindepth 1 -maxdepth 1 -printf '    %f\n' | sort)

It is linked dynamically with libraries of the system, among them MariaDB Connector/C (libmariadb), which is covered by the
GNU Lesser General Public License, version 2.1 or later, and can be replaced with any compatible build. The licence of each
is in /usr/share/doc/PACKAGE/copyright.
TEXT
chmod 644 "$folder/NOTICE"
