#!/usr/bin/env bash
# Three cores and a replicant on loopback, each with a data directory of its own below .cluster/.
#   scripts/cluster.sh up | down | status
# FOLDER and PORT name another folder, and another port of the first node.
set -euo pipefail
cd "$(dirname "$0")/.."
readonly bin=${BIN:-.build/release/sluice} folder=${FOLDER:-.cluster} port=${PORT:-1883} nodes=(n1 n2 n3 r4)
readonly ws_port=$((port + 6200)) dashboard_port=$((port + 16200))

running() { [[ -f $folder/$1/pid ]] && kill -0 "$(cat "$folder/$1/pid")" 2>/dev/null; }
ctl() { "$bin" ctl --config "$folder/$1/sluice.yaml" "${@:2}"; }

configure() {  # NAME: ports by the number at its end
    local name=$1 number=${1:1} role=core
    [[ $name == r* ]] && role=replicant
    mkdir -p "$folder/$name/rules"
    [[ -f $folder/$name/sluice.yaml ]] || cat >"$folder/$name/sluice.yaml" <<YAML
node: {name: "$name@127.0.0.1", role: $role, data_dir: data, cookie: "\${file:$(realpath "$folder")/cookie}"}
cluster: {name: demo, close_listeners: true}
listeners:
  tcp: {default: {bind: "127.0.0.1:$((port - 1 + number))"}}
  ws: {default: {bind: "127.0.0.1:$((ws_port - 1 + number))"}}
dashboard: {listeners: {http: {bind: "127.0.0.1:$((dashboard_port - 1 + number))"}}}
rules: {paths: [rules]}
YAML
}

start() {
    running "$1" && return
    "$bin" start --config "$folder/$1/sluice.yaml" >"$folder/$1/out" 2>"$folder/$1/log" &
    echo $! >"$folder/$1/pid"
    for _ in $(seq 300); do
        grep -q "is running now" "$folder/$1/out" && return
        running "$1" || break
        sleep 0.1
    done
    echo "cluster: $1 did not start:" >&2
    tail -n 5 "$folder/$1/log" >&2
    exit 1
}

# n1 learns the other nodes' states a moment after they have joined.
wait_until_serving() {
    for _ in $(seq 100); do
        (($(ctl n1 --json cluster status | grep -Ec '"state" *: *"(serving|draining)"') >= ${#nodes[@]})) && return
        sleep 0.3
    done
    echo "cluster: not all nodes are serving; their logs are in $folder/<node>/log" >&2
}

case ${1:-} in
up)
    mkdir -p "$folder"
    [[ -f $folder/cookie ]] || (umask 077 && head -c 32 /dev/urandom | od -An -tx1 | tr -d ' \n' >"$folder/cookie")
    for name in "${nodes[@]}"; do configure "$name"; done
    for name in "${nodes[@]}"; do start "$name"; done
    for name in "${nodes[@]:1}"; do
        ctl "$name" --json cluster status | grep -q '"n1@127.0.0.1"' || ctl "$name" cluster join n1@127.0.0.1 >/dev/null
    done
    wait_until_serving
    ctl n1 cluster status
    echo
    echo "n1, n2, n3 and r4 listen on 127.0.0.1: MQTT on $port to $((port + 3)), WebSocket on $ws_port to $((ws_port + 3)) (/mqtt)."
    echo "Dashboard: $(grep -Eom1 'http://\S+#\S+' "$folder/n1/out" || echo "http://127.0.0.1:$dashboard_port/")"
    echo "Rule files: $folder/<node>/rules. Stop: make cluster-down. For sluice ctl and the other commands:"
    printf '  export SLUICE_CONFIG=%q PATH=%q:$PATH\n' "$(realpath "$folder/n1/sluice.yaml")" "$(dirname "$(realpath "$bin")")"
    ;;
down)
    for name in "${nodes[@]}"; do
        running "$name" || continue
        kill "$(cat "$folder/$name/pid")"
    done
    for name in "${nodes[@]}"; do
        while running "$name"; do sleep 0.1; done
        rm -f "$folder/$name/pid"
    done
    ;;
status) ctl n1 cluster status ;;
*)
    echo "usage: scripts/cluster.sh up | down | status" >&2
    exit 2
    ;;
esac
