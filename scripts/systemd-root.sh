#!/usr/bin/env bash
# Creates the Debian 12 root that the servers of `make soak-systemd` boot from, unless it is there, and prints its path. Needs root.
# DEBIAN_MIRROR replaces debootstrap's mirror.
set -euo pipefail
cd "$(dirname "$0")/.."
PATH=$PATH:/usr/sbin:/sbin

readonly root=$PWD/.build-debian/systemd
readonly packages=systemd,systemd-sysv,dbus,openssh-server,sudo,nginx-light,libnginx-mod-stream,iproute2,procps,curl,mosquitto-clients

[[ $(id -u) -eq 0 ]] || { echo "systemd-root: run this as root" >&2 && exit 1; }
# The stamp is written last, so that an interrupted run is repeated.
if [[ ! -f $root.packages || $(<"$root.packages") != "$packages" ]]; then
    rm -rf --one-file-system "$root" "$root.packages"
    mkdir -p "$root"
    timeout 1200 debootstrap --variant=minbase --include="$packages" bookworm "$root" ${DEBIAN_MIRROR:+"$DEBIAN_MIRROR"} >"$root.log" ||
        { tail "$root.log" >&2 && exit 1; }
    echo "$packages" >"$root.packages"
fi
echo "$root"
