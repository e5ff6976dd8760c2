#!/bin/sh
# Runs a whole-module `swift build` so that the modules that are needed first get the CPUs first. [ADR-0034]
#   scripts/ordered-build.sh swift build -c release
#
# SwiftPM starts modules in the order of their names, which leaves the longest chain for last and a CPU idle. So it
# gets more jobs than there are CPUs, and the modules that can wait get a low priority.
set -eu

# The longest chain of modules keeps its priority, and modules that are not named here come third.
first='Assertions|Buffers|Topics|RuleEngine|Archive|Sinks|RuleFiles|Broker|Control|Management|sluice'
# The other chains that lead to Sinks and Broker.
second='Atomics|NIOCore|NIOPosix|NIOHTTP1|NIOWebSocket|MQTTClient|Storage|RowQueue|Dispatcher'
second="$second|Cluster|Replication|SwiftASN1|Access|NodeConfig|Listeners"
# Broker does not need these, so they compile beside it.
last='ArgumentParser[A-Za-z]*|AsyncAlgorithms|Bench|EMQXImport|HTTPTypes|HummingbirdCore|NIOExtras'
last="$last|NIOHTTPTypes[A-Z0-9]*|OrderedCollections|ServiceLifecycle|Setup|UnixSignals"
last="$last|RuleBench|[A-Za-z]*Simulation|[A-Za-z]*Tests"

# Prints a priority and a process id for each compiler of this build whose priority is still too high.
waiting_compilers() {
    ps -e -ww -o pid=,ppid=,nice=,args= | awk -v build=$$ -v first="$first" -v second="$second" -v last="$last" '
        function compiles(modules) { return $0 ~ "-module-name (" modules ") " }
        { parent[$1] = $2 }
        /-module-name / && !compiles(first) {
            priority = compiles(second) ? 6 : compiles(last) ? 19 : 12
            if ($3 < priority) wanted[$1] = priority
        }
        END {
            for (pid in wanted) {
                for (ancestor = pid; ancestor != build && (ancestor in parent); ) ancestor = parent[ancestor]
                if (ancestor == build) print wanted[pid], pid
            }
        }'
}

# A compiler may end before `renice` reaches it.
while sleep 1 && kill -0 $$; do
    waiting_compilers | while read -r priority pid; do renice --priority "$priority" --pid "$pid" || :; done
done >/dev/null 2>&1 &

# One job for each 600 MB of memory, but at least one for each CPU and at most ten more.
jobs=$(awk -v cpus="$(nproc)" '/^MemTotal/ { n = int($2 / 600000); print (n < cpus ? cpus : n > cpus + 10 ? cpus + 10 : n) }' /proc/meminfo)
exec "$@" --jobs "${JOBS:-$jobs}"
