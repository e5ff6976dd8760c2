#!/bin/sh
# Runs an optimised `swift build` so that the modules that are needed first get the CPUs first. [ADR-0034]
#   scripts/ordered-build.sh swift build -c release
#
# SwiftPM starts modules in the order of their names, which leaves the longest chain for last and a CPU idle. So it
# gets more jobs than there are CPUs, and the modules that can wait get a low priority.
set -eu

# Broker needs these, but Sinks and RuleFiles do not. They compile beside those two.
beside_sinks='Access|Listeners|NIOEmbedded|NodeConfig|Replication|RuleState|Sessions|SwiftASN1'
# Broker does not need these. They compile beside it.
beside_broker='ArgumentParser[A-Za-z]*|AsyncAlgorithms|Bench|EMQXImport|HTTPTypes|HummingbirdCore|NIOExtras'
beside_broker="$beside_broker|NIOHTTPTypes[A-Z0-9]*|OrderedCollections|ServiceLifecycle|Setup|UnixSignals"
beside_broker="$beside_broker|RuleBench|[A-Za-z]*Simulation|[A-Za-z]*Tests"

# Prints a priority and a process id for each compiler of this build that can wait and has not been lowered yet.
waiting_compilers() {
    ps -e -ww -o pid=,ppid=,nice=,args= | awk -v build=$$ -v sinks="$beside_sinks" -v broker="$beside_broker" '
        { parent[$1] = $2 }
        $3 < 8 && $0 ~ "-module-name (" sinks ") " { wanted[$1] = 8 }
        $3 < 19 && $0 ~ "-module-name (" broker ") " { wanted[$1] = 19 }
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
