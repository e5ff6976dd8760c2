#!/usr/bin/env bash
# Lists the files of this Debian system that a binary needs, for the container image and the tarball. Swift's runtime is
# not among them. Each line has a kind, the Debian package and the path. The kinds:
#   loader, library, provider (of OpenSSL), plugin (of libmariadb), gconv (an encoding of iconv)
#   scripts/libraries.sh .build/release/sluice
set -euo pipefail
PATH=$PATH:/usr/sbin:/sbin

fail() {
    echo "libraries: $*" >&2
    exit 1
}

# ldd does not list what is loaded at run time: libjq, and the kinds after `library`.
jq=$(ldconfig -p | awk '$1 == "libjq.so.1" && !found++ { print $NF }')
[[ -n $jq ]] || fail "libjq is missing; run: scripts/setup.sh build"
linked=$(ldd "$1" && ldd "$jq")
[[ $linked != *"not found"* ]] || fail "a library is missing: $(grep 'not found' <<<"$linked")"

folder_of() {  # LIBRARY
    dirname "$(awk -v name="$1" '$1 == name && !found++ { print $3 }' <<<"$linked")"
}

files=$(
    sed -nE '\|/lib/swift/linux/|d; s|^\s*\S+ => (/.*) \(0x.*|library \1|p; s|^\s*(/.*) \(0x.*|loader \1|p' <<<"$linked" | sort -u
    echo "library $jq"
    # Older hash functions, such as MD4.
    echo "provider $(pkg-config --variable=modulesdir libcrypto)/legacy.so"
    # Logins such as MySQL's caching_sha2_password.
    printf 'plugin %s\n' "$(folder_of libmariadb.so.3)"/libmariadb3/plugin/*.so
    # The encodings of lookup tables; packaging/gconv-modules names them.
    printf 'gconv %s\n' "$(folder_of libc.so.6)"/gconv/{BIG5,CP1252,GB18030}.so
)

paths=()
while read -r _ file; do
    [[ -f $file ]] || fail "$file is missing; reinstall its Debian package"
    # dpkg knows a library under /lib or under /usr/lib.
    paths+=("${file#/usr}" "/usr${file#/usr}")
done <<<"$files"

# One of each two paths is unknown, which dpkg-query counts as a failure. Patterns are much slower.
declare -A owners
while read -r package file; do
    owners[${file#/usr}]=${package%:}
done < <(dpkg-query --search "${paths[@]}" 2>/dev/null | grep -v diversion)

while read -r kind file; do
    [[ -n ${owners[${file#/usr}]:-} ]] || fail "no Debian package has $file, so its licence is unknown"
    echo "$kind ${owners[${file#/usr}]} $file"
done <<<"$files"
