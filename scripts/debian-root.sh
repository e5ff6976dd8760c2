#!/usr/bin/env bash
# Runs `make run` and `make test` on HEAD in a new Debian root that has only Swift and what Swift needs. Needs root.
#   scripts/debian-root.sh trixie
# DEBIAN_MIRROR replaces debootstrap's mirror. MOUNTS lists further folders to show there, such as local package mirrors.
# KEEP_ROOT=1 reuses the root and the build of an earlier run.
set -euo pipefail
cd "$(dirname "$0")/.."
PATH=$PATH:/usr/sbin:/sbin

readonly suite=$1
readonly root=$PWD/.build-debian/$suite
readonly swift_needs=binutils,binutils-gold,ca-certificates,g++,git,libcurl4t64,libedit2,libncurses6,libsqlite3-0,libxml2,make
toolchain=$(dirname "$(dirname "$(readlink -f "$(command -v swift)")")")

create() {
    rm -rf --one-file-system "$root"
    mkdir -p "$root"
    timeout 1200 debootstrap --variant=minbase --include="$swift_needs" "$suite" "$root" ${DEBIAN_MIRROR:+"$DEBIAN_MIRROR"} >"$root.log" ||
        { tail "$root.log" >&2 && exit 1; }
    # The root reaches the network as this machine does, and starts no service.
    for path in /etc/hosts /etc/gitconfig /etc/pip.conf /usr/local/share/ca-certificates; do
        [[ ! -e $path ]] || cp -RL --parents "$path" "$root"
    done
    chroot "$root" update-ca-certificates >/dev/null
    printf '#!/bin/sh\nexit 101\n' | install /dev/stdin "$root/usr/sbin/policy-rc.d"
    git init --quiet "$root/src"
}

# In private mount and process namespaces, which end with it. After a mere chroot, tests could not create namespaces.
enter() {
    mount --bind "$root" "$root"
    mount -t proc proc "$root/proc"
    mount --rbind /dev "$root/dev"
    mount --rbind /sys "$root/sys"
    for folder in "$toolchain" ${MOUNTS:-}; do
        [[ $folder != /usr ]] || { echo "debian-root: Swift must be in a folder of its own, not in /usr" >&2 && exit 1; }
        mkdir -p "$root$folder"
        mount --bind -o ro "$folder" "$root$folder"
    done
    cd "$root"
    pivot_root . mnt
    export PATH=$toolchain/bin:/usr/sbin:/usr/bin HOME=/root LANG=C.UTF-8
    hash -r
    umount --lazy /mnt
    cd /src
    unset MAKEFLAGS MAKELEVEL
    rm -rf data
    : >/tmp/run.log
    make run >>/tmp/run.log 2>&1 &
    until grep -q 'is running now' /tmp/run.log; do
        kill -0 $! 2>/dev/null || { tail -n 40 /tmp/run.log >&2 && exit 1; }
        sleep 1
    done
    .build/sluice rules try "SELECT jq('.a', payload) AS a FROM \"t\"" --payload '{"a": 1}' --topic t
    kill $!
    wait $! || [[ $? -eq 143 ]]
    make test
    echo "debian-root: make run and make test pass on Debian $(cat /etc/debian_version)"
}

if [[ ${2:-} == --inside ]]; then
    enter
    exit
fi
[[ $(id -u) -eq 0 ]] || { echo "debian-root: run this as root" >&2 && exit 1; }
[[ -n ${KEEP_ROOT:-} && -d $root/src ]] || create
git -C "$root/src" fetch --quiet "$PWD" HEAD
git -C "$root/src" checkout --quiet --force FETCH_HEAD
exec timeout 7200 unshare --mount --pid --fork --kill-child scripts/debian-root.sh "$suite" --inside
