#!/usr/bin/env bash
# Brings libraft 0.22.x (headers, static library) to .deps/raft, where Package.swift looks for it. Needs no root.
#
# Debian 13 has this line as libraft-dev; Debian 12's own libraft-dev is 0.15, which breaks Raft's safety, and the right one is
# in its backports. So the package is unpacked into the tree rather than installed: from the system when it has the line, else
# from the release's own suite (a new system may have no package lists yet) or "<codename>-backports" of the mirror that the system's
# sources name, through package lists of its own. The system's sources, lists and packages stay as they are. Says nothing, and asks no network, when the folder is there already.
# RAFT_PREFIX names an installation to copy it from instead.
set -euo pipefail
cd "$(dirname "$0")/.."

readonly line=0.22
readonly target=.deps/raft
PATH=$PATH:/usr/sbin:/sbin

has_line() {  # FOLDER: whether its headers are of the wanted line
    [[ -f $1/include/raft.h && -f $1/lib/libraft.a ]] || return 1
    local major minor
    major=$(awk '$2 == "RAFT_VERSION_MAJOR" { print $3 }' "$1/include/raft.h")
    minor=$(awk '$2 == "RAFT_VERSION_MINOR" { print $3 }' "$1/include/raft.h")
    [[ $major.$minor == "$line" ]]
}

fail() {
    echo "fetch-raft: $*" >&2
    echo "fetch-raft: Sluice needs libraft $line.x (libraft-dev of Debian 13, or of bookworm-backports); older lines lose committed entries" >&2
    echo "fetch-raft: where apt has none, build the tag v0.22.1 of https://github.com/cowsql/raft as a static library and name its prefix: make run RAFT_PREFIX=/usr/local" >&2
    exit 1
}

if [[ -n ${RAFT_PREFIX:-} ]]; then
    library=$(find "$RAFT_PREFIX"/lib*/ -maxdepth 2 -name libraft.a -print -quit 2>/dev/null || true)
    [[ -n $library && -f $RAFT_PREFIX/include/raft.h ]] || fail "RAFT_PREFIX=$RAFT_PREFIX has no include/raft.h or no lib/libraft.a"
    # The main branch also calls itself 0.22.1. This comment of the release left it before its rules of ownership changed.
    grep -q '@commit_index output parameter' "$RAFT_PREFIX/include/raft.h" ||
        fail "RAFT_PREFIX=$RAFT_PREFIX has no release of libraft $line; a build of its main branch would leak memory"
    has_line $target && cmp -s "$library" $target/lib/libraft.a && exit 0
    rm -rf $target.new
    install -D -m 644 "$library" $target.new/lib/libraft.a
    mkdir $target.new/include
    cp -RL "$RAFT_PREFIX"/include/raft{.h,} $target.new/include/
    for notice in "$RAFT_PREFIX"/share/{doc/libraft-dev/copyright,{doc,licenses}/raft/LICENSE}; do
        [[ ! -f $notice ]] || cp "$notice" $target.new/copyright
    done
    has_line $target.new || fail "RAFT_PREFIX=$RAFT_PREFIX has another version of libraft"
    rm -rf $target
    mv $target.new $target
    echo "fetch-raft: libraft from $RAFT_PREFIX, into $target"
    exit 0
fi

has_line $target && exit 0
[[ -e $target ]] && echo "fetch-raft: $target is of another version, or incomplete; it is replaced" >&2

for tool in apt-get apt-cache dpkg-deb; do
    command -v "$tool" >/dev/null || fail "$tool is missing"
done

mkdir -p .deps
work=$(mktemp -d .deps/fetch.XXXXXX)
trap 'rm -rf "$work"' EXIT
work=$(realpath "$work")
mkdir -p "$work/lists/partial" "$work/cache/archives/partial" "$work/package"

# As root, apt gives downloads to a user that may not read this folder.
options=(-o Dir::Cache="$work/cache" -o APT::Sandbox::User="$(id -un)" -o Acquire::Retries=3 -o Acquire::http::Timeout=60)

sources() {  # CODENAME SUITE: the system's own sources for its release, with that suite alone: $work/suite.sources or .list
    local codename=$1 wanted=$2 file
    rm -f "$work"/suite.*
    for file in /etc/apt/sources.list.d/*.sources; do
        [[ -f $file ]] || continue
        awk -v suite="$codename" -v wanted="$wanted" '
            BEGIN { RS = ""; FS = "\n" }
            {
                found = 0; disabled = 0; security = 0; text = ""
                for (i = 1; i <= NF; i++) {
                    if ($i ~ /^#/) continue
                    key = tolower($i); sub(/:.*/, "", key)
                    if (key == "suites") { n = split($i, words, /[ \t]+/); for (j = 2; j <= n; j++) if (words[j] == suite) found = 1; continue }
                    if (key == "types" || key == "components") continue
                    if (key == "enabled") { if (tolower($i) ~ /: *no/) disabled = 1; continue }
                    text = text $i "\n"
                }
                if (found && !disabled) printf "Types: deb\nSuites: %s\nComponents: main\n%s\n", wanted, text
            }' "$file" >>"$work/suite.sources"
    done
    for file in /etc/apt/sources.list /etc/apt/sources.list.d/*.list; do
        [[ -f $file ]] || continue
        sed -nE "s/^deb[[:space:]]+((\[[^]]*\][[:space:]]+)?[^[:space:]]+)[[:space:]]+$codename[[:space:]]+.*/deb \1 $wanted main/p" \
            "$file" >>"$work/suite.list"
    done
}

candidate() { apt-cache "$@" policy libraft-dev 2>/dev/null | awk '$1 == "Candidate:" { print $2 }'; }

if [[ $(candidate) == "$line".* ]]; then
    echo "fetch-raft: libraft-dev $(candidate) from the system's own sources"
    lists=()
else
    codename=$(. /etc/os-release && echo "${VERSION_CODENAME:-}")
    [[ -n $codename ]] || fail "/etc/os-release names no release"
    suites=("$codename-backports")
    [[ -n $(candidate) ]] || suites=("$codename" "${suites[@]}")
    for suite in "${suites[@]}"; do
        sources "$codename" "$suite"
        source=$(find "$work" -name 'suite.*' -size +0 | head -n 1)
        [[ -n $source ]] || fail "the system's package sources name no mirror for $codename"
        lists=(-o Dir::State::lists="$work/lists" -o Dir::Etc::sourcelist="$source" -o Dir::Etc::sourceparts=/dev/null)
        timeout 300 apt-get "${options[@]}" "${lists[@]}" -qq update || fail "the lists of $suite could not be fetched"
        version=$(candidate "${lists[@]}" "${options[@]}")
        [[ $version == "$line".* ]] && break
    done
    [[ $version == "$line".* ]] || fail "$codename and $codename-backports offer libraft-dev ${version:-(none)}"
    echo "fetch-raft: libraft-dev $version from $suite, into $target"
fi

(cd "$work" && timeout 300 apt-get "${options[@]}" "${lists[@]}" -qq download libraft-dev) || fail "the package could not be fetched"
dpkg-deb -x "$work"/libraft-dev_*.deb "$work/package"

mkdir -p "$work/raft/lib"
cp -r "$work/package/usr/include" "$work/raft/include"
find "$work/package/usr/lib" -name libraft.a -exec cp {} "$work/raft/lib/" \;
cp "$work/package/usr/share/doc/libraft-dev/copyright" "$work/raft/copyright"
has_line "$work/raft" || fail "the package does not hold what was expected"
rm -rf $target
mv "$work/raft" $target
