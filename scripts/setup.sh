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

missing=()
for name in "${packages[@]}"; do
    status=$(dpkg-query -W -f='${db:Status-Abbrev}' "$name" 2>/dev/null || true)
    [[ $status == [ih]i* ]] || missing+=("$name")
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
echo "setup: installing ${missing[*]}"
# By env: sudo hands no variables on. A question of a package would be asked where nobody sees it.
# Without --no-remove, apt would replace an installed MySQL with MariaDB.
install=("${as_root[@]}" env DEBIAN_FRONTEND=noninteractive timeout 900 apt-get install -y --no-install-recommends --no-remove -o DPkg::Lock::Timeout=120)
# The package lists of a machine may be missing or stale, so a failure is tried once more with fresh ones.
"${install[@]}" "${missing[@]}" >/dev/null 2>&1 || {
    "${as_root[@]}" timeout 300 apt-get update
    "${install[@]}" "${missing[@]}"
}

# Debian starts the servers that it installs as system services, some of them on all interfaces and without a login. Tests and
# benchmarks start their own, and use only promtool of Prometheus. A server that was installed before stays as it is.
command -v systemctl >/dev/null || exit 0
stop() {  # SERVICE: also succeeds where systemd is installed but not running, as in a container
    [[ $(systemctl is-system-running 2>/dev/null) == offline ]] || "${as_root[@]}" systemctl stop "$1"
}
for name in "${missing[@]}"; do
    case $name in
    influxdb | mosquitto | nats-server | pgbouncer | prometheus | redis-server | victoria-metrics) service=$name ;;
    mariadb-server | nginx-light) service=${name%-*} ;;
    *) continue ;;
    esac
    if "${as_root[@]}" systemctl disable "$service" &>/dev/null && stop "$service"; then
        echo "setup: $name is installed for tests and benchmarks; its system service is switched off"
    else
        echo "setup: cannot switch off the system service of $name. As root: systemctl disable --now $service" >&2
    fi
done
