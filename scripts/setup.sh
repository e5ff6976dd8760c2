#!/usr/bin/env bash
# Installs the missing Debian packages of the named groups of packages.apt, and for `build` brings libraft. Says nothing when nothing is missing.
#   scripts/setup.sh build test
set -euo pipefail
cd "$(dirname "$0")/.."

PATH=$PATH:/usr/sbin:/sbin

wanted() {  # the packages of the groups in "$@" whose command (if the list names one) is not there
    local name group command
    while read -r name group command; do
        [[ -z $name || $name == \#* || " $* " != *" $group "* ]] && continue
        [[ -n $command ]] && command -v "$command" >/dev/null && continue
        echo "$name"
    done <packages.apt
}

[[ " $* " != *" build "* ]] || command -v swift >/dev/null || {
    echo "setup: the Swift 6.3 toolchain is missing (\`swift\` is not in PATH): https://www.swift.org/install/linux/" >&2
    exit 1
}

[[ " $* " == *" build "* ]] && scripts/fetch-raft.sh

mapfile -t packages < <(wanted "$@")
[[ ${#packages[@]} -eq 0 ]] && exit 0
if ! command -v apt-get >/dev/null || ! command -v dpkg-query >/dev/null; then
    cat >&2 <<TEXT
setup: this is no Debian system (apt-get is missing), so nothing was installed. Sluice needs what these Debian packages hold:
    ${packages[*]}
TEXT
    exit 0
fi

state() { dpkg-query -W -f='${db:Status-Abbrev}' "$1" 2>/dev/null || true; }

missing=()
for name in "${packages[@]}"; do
    [[ $(state "$name") == [ih]i* ]] || missing+=("$name")
done
[[ ${#missing[@]} -eq 0 ]] && exit 0

as_root=()
if [[ $(id -u) -ne 0 ]]; then
    if ! command -v sudo >/dev/null; then
        echo "setup: missing packages, and neither root nor sudo is there. As root: apt-get install ${missing[*]}" >&2
        exit 1
    fi
    as_root=(sudo)
fi

# Debian starts the servers that it installs and enables them at boot, some on all interfaces and without a login. Tests and
# benchmarks start their own, and use only promtool of Prometheus. A server that was installed before stays as it is.
switch_off() {  # SERVICE
    if command -v systemctl >/dev/null; then
        "${as_root[@]}" systemctl disable "$1" || return
    elif [[ -e ${DPKG_ROOT:-}/etc/init.d/$1 ]]; then
        "${as_root[@]}" update-rc.d "$1" disable || return
    fi
    # The machine's own policy may have let it start.
    ! "${as_root[@]}" service "$1" status || "${as_root[@]}" service "$1" stop
}

finish() {  # also after an installation that failed half-way
    local name service unit
    [[ -z $wrote_policy ]] || "${as_root[@]}" rm -f "$policy"
    for name in "${missing[@]}"; do
        case $name in
        influxdb | mosquitto | nats-server | pgbouncer | postgresql | prometheus | redis-server | victoria-metrics) service=$name ;;
        nginx-light) service=nginx ;;
        *) continue ;;
        esac
        [[ $(state "$name") == ?[!nc]* ]] || continue
        # The user's unit, for a server that is not from a package.
        unit=${DPKG_ROOT:-}/etc/systemd/system/$service.service
        [[ ! -f $unit ]] || continue
        if switch_off "$service" &>/dev/null; then
            echo "setup: $name is installed for tests and benchmarks; its system service is switched off"
        else
            echo "setup: cannot switch off the system service of $name. As root: systemctl disable --now $service" \
                "(without systemd: update-rc.d $service disable; service $service stop)" >&2
        fi
    done
}

# Packages ask this program before they start or stop a service. It refuses only during this script's installation.
policy=${DPKG_ROOT:-}/usr/sbin/policy-rc.d
wrote_policy=
trap finish EXIT
if [[ ! -e $policy && ! -L $policy ]]; then
    wrote_policy=yes
    "${as_root[@]}" tee "$policy" >/dev/null <<'SCRIPT'
#!/bin/sh
# Temporary; Sluice's scripts/setup.sh removes it.
[ -z "$SLUICE_SETUP" ] || exit 101
SCRIPT
    "${as_root[@]}" chmod 755 "$policy"
fi

echo "setup: installing ${missing[*]}"
# By env: sudo hands no variables on. A question of a package would be asked where nobody sees it.
# Without --no-remove, apt would replace an installed MySQL with MariaDB.
install=("${as_root[@]}" env DEBIAN_FRONTEND=noninteractive SLUICE_SETUP=1 timeout 900 apt-get install -y --no-install-recommends --no-remove -o DPkg::Lock::Timeout=120)
# The package lists of a machine may be missing or stale, so a failure is tried once more with fresh ones.
if ! "${install[@]}" "${missing[@]}" &>/dev/null &&
    ! { "${as_root[@]}" timeout 300 apt-get update && "${install[@]}" "${missing[@]}"; }; then
    cat >&2 <<TEXT
setup: apt could not install the packages. This script removes none: if one of yours conflicts, build in a container, or decide
yourself with: apt-get install --no-install-recommends ${missing[*]}
TEXT
    exit 1
fi
