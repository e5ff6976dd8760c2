import Broker
import Control
import JSONTree
import Membership
import Mesh
import Storage

/// A scenario's steps for processes, disks and the network.
///
///     cores a b c | replicants r      declares and starts them, each as a cluster of its own
///     spare-cores d | spare-replicants s      only declares them
///     configure autoclean: 1m         sets a key of the `cluster` section on all nodes, for their next starts
///     durability process              sets it on all nodes, for their next starts; otherwise the seed chooses
///     disk-budget BYTES               sets `queues.disk_budget` on all nodes, for their next starts
///     start a b                       returns when their starts have ended, with the time as `took`
///     listeners a                     has the result `open` or `closed`
///     metric a NAME                   has the counter's value as its result
///     own-rows a                      has the numbers of the ``Row``s that the checks have seen in the node's own buffer
///     stop a b | crash a b | wipe a b         SIGTERM, SIGKILL, and SIGKILL with the loss of the disk
///     unplug a                        a power loss that takes all that is not synced
///     skip-hours 25                   moves all clocks forward, for nodes that are down
///     freeze a | thaw a               SIGSTOP and SIGCONT
///     delete a PATH                   a file or a directory in the data directory; `*` ends a name
///     move a HOST                     gives a stopped node another address
///     clock a 300000                  sets by how many milliseconds the machine's wall clock is wrong
///     recover a [live]                `cluster recover --keep`
///     cut a b | heal                  drops all packets between two nodes; ends all cuts
///     cut-from a b                    drops only those from a to b
///     reset a b                       resets the connections between two nodes
///     bandwidth 2500                  bytes per millisecond, for each direction of a connection between nodes
///     latency 200                     delays all packets by that much more
///     port a closed|open              a firewall that resets the node's connections, and lets only it open new ones
///     disk a stalled|full|unreadable|ok
///     disk a stalls-after 1           stalls when it has served that many further writes or syncs
///     disk a slow 700                 each sync of a Raft log takes that long, until `ok`
///     shard a stalled|ok              its last shard runs neither timers nor tasks
struct MachineSteps {
    let world: World

    static func machines(declaredBy words: [String]) -> [(host: String, role: NodeRole)] {
        let roles: [String: NodeRole] = [
            "cores": .core, "spare-cores": .core, "replicants": .replicant, "spare-replicants": .replicant,
        ]
        return roles[words[0]].map { role in words.dropFirst().map { ($0, role) } } ?? []
    }

    /// - Returns: nil if it is no such step.
    func run(_ verb: String, _ words: [String]) throws(Violation) -> JSONValue? {
        switch (verb, words.count) {
        case ("spare-cores", _), ("spare-replicants", _): break
        case ("cores", 1...), ("replicants", 1...), ("start", 1...):
            let nodes = try words.map(world.node(labelled:))
            let startedAt = world.now
            try launch(nodes)
            try world.wait(for: "the starts end") { nodes.allSatisfy { $0.process?.readiness != nil } }
            return ["took": .integer(Int(world.now - startedAt))]
        case ("listeners", 1):
            return try world.node(labelled: words[0]).process?.isListening == true ? "open" : "closed"
        case ("metric", 2):
            return try world.node(labelled: words[0]).broker.map { .integer($0.metric(words[1])) } ?? .null
        case ("own-rows", 1):
            let numbers = try world.node(labelled: words[0]).ownBuffer.rows.map(\.number)
            return .array(numbers.sorted().map(JSONValue.integer))
        case ("durability", 1):
            guard let durability = Durability(rawValue: words[0]) else {
                throw world.scriptError("\(words[0]) is not a durability")
            }
            world.durability = durability
        case ("disk-budget", 1): world.limits.diskBudget = try world.number(words[0])
        case ("configure", 2...):
            for node in world.nodes {
                node.clusterKeys.removeAll { $0.hasPrefix(words[0]) }
                node.clusterKeys.append(words.joined(separator: " "))
            }
        case ("stop", 1...), ("crash", 1...), ("wipe", 1...):
            for node in try words.map(world.node(labelled:)) {
                node.isSupervised = false
                if verb == "stop" { try node.stop(for: 0) } else { node.kill(for: 0) }
                if verb == "wipe" { node.wipe() }
            }
        case ("unplug", 1):
            let node = try world.node(labelled: words[0])
            node.isSupervised = false
            node.kill(for: 0, losesPower: true)
            node.disk.loseUnsynced()
        case ("skip-hours", 1): try world.setClocks(forward: Int64(world.number(words[0])) * 3_600_000)
        case ("freeze", 1), ("thaw", 1): try world.node(labelled: words[0]).isFrozen = verb == "freeze"
        case ("delete", 2): try delete(words[1], from: world.node(labelled: words[0]).disk)
        case ("move", 2): try world.node(labelled: words[0]).host = words[1]
        case ("clock", 2):
            guard let offset = Int64(words[1]) else { throw world.scriptError("\(words[1]) is not a number") }
            try world.node(labelled: words[0]).clockOffset = offset
        case ("recover", 1): return try recover(world.node(labelled: words[0]), mayBeAlive: false)
        case ("recover", 2) where words[1] == "live":
            return try recover(world.node(labelled: words[0]), mayBeAlive: true)
        case ("cut", 2): try world.network.cut(world.node(labelled: words[0]).host, world.node(labelled: words[1]).host)
        case ("cut-from", 2):
            try world.network.cut(from: world.node(labelled: words[0]).host, to: world.node(labelled: words[1]).host)
        case ("reset", 2):
            try world.network.reset(world.node(labelled: words[0]).host, world.node(labelled: words[1]).host)
        case ("bandwidth", 1): try world.network.bytesPerMillisecond = world.number(words[0])
        case ("latency", 1): try world.network.extraDelay = world.number(words[0])
        case ("port", 2) where ["closed", "open"].contains(words[1]):
            let host = try world.node(labelled: words[0]).host
            world.network.setInboundClosed(host, words[1] == "closed")
            for other in world.nodes where other.host != host && words[1] == "closed" {
                world.network.reset(host, other.host)
            }
        case ("disk", 2) where ["stalled", "full", "unreadable", "ok"].contains(words[1]):
            let disk = try world.node(labelled: words[0]).disk
            disk.stalls = words[1] == "stalled" ? 1 : 0
            disk.room = words[1] == "full" ? 0 : nil
            disk.failsReads = words[1] == "unreadable"
            disk.syncLatency = 0
        case ("disk", 3) where words[1] == "stalls-after":
            let disk = try world.node(labelled: words[0]).disk
            disk.interrupt(afterCalls: try world.number(words[2])) { disk.stalls = 1 }
        case ("disk", 3) where words[1] == "slow":
            try world.node(labelled: words[0]).disk.syncLatency = Int64(world.number(words[2]))
        case ("shard", 2) where ["stalled", "ok"].contains(words[1]):
            let stalled: Set<Int> = words[1] == "stalled" ? [SimulatedNode.shards - 1] : []
            try world.node(labelled: words[0]).broker?.suspendedShards = stalled
        case ("heal", 0): world.network.healAll()
        default: return nil
        }
        return .null
    }

    func launch(_ nodes: [SimulatedNode]) throws(Violation) {
        for node in nodes { node.isSupervised = true }
        try world.wait(for: "the nodes start: \(nodes.compactMap(\.startFailure))") {
            nodes.allSatisfy { $0.process?.acceptsCommands == true }
        }
    }

    private func delete(_ name: String, from disk: MemoryDisk) throws(Violation) {
        let path = NodeProcess.dataDirectory + "/" + name
        let pattern = path.split(separator: "/")
        func isKept(_ other: String) -> Bool {
            !other.split(separator: "/").starts(with: pattern) { name, wanted in
                wanted.last == "*" ? name.starts(with: wanted.dropLast()) : name == wanted
            }
        }
        guard !disk.names.files.keys.allSatisfy(isKept) else { throw world.scriptError("no file in \(path)") }
        disk.changeNames {
            $0.files = $0.files.filter { isKept($0.key) }
            $0.directories = $0.directories.filter(isKept)
        }
        disk.syncNames()
    }

    private func recover(_ node: SimulatedNode, mayBeAlive: Bool) -> JSONValue {
        func answers(_ address: ClusterAddress) -> Bool {
            world.nodes.contains { $0.host == address.host && $0.process != nil }
        }
        do {
            let epoch = try Recovery(world: world).command(on: node).keep(answers: mayBeAlive ? nil : answers)
            return ["epoch": .integer(Int(epoch))]
        } catch { return ["error": .string("\(error)")] }
    }
}
