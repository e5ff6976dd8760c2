package import Consensus
import Mesh

/// What one node says of itself to others.
package struct ClusterNodeStatus: Sendable, Equatable {
    package var sequence: UInt64
    package var rollingHash: UInt64
    /// Sequence numbers and the hashes after them, the newest last.
    package var hashes: [Sample]
    package var rulesGeneration: UInt64
    package var failure: String
    /// Empty when it knows none.
    package var leader = ""
    /// Whether changes are possible as far as it can see.
    package var hasQuorum = false
    package var voters: UInt64 = 0
    /// Nil when it did not say.
    package var load: NodeLoad?

    package struct Sample: Sendable, Equatable {
        package var sequence: UInt64
        package var hash: UInt64
    }

    var encoded: [UInt8] {
        var writer = MetaWriter()
        writer.number(sequence)
        writer.number(rollingHash)
        writer.list(hashes) { writer, sample in
            writer.number(sample.sequence)
            writer.number(sample.hash)
        }
        writer.number(rulesGeneration)
        writer.text(failure)
        writer.text(leader)
        writer.number(hasQuorum ? 1 : 0)
        writer.number(voters)
        load?.write(to: &writer)
        return writer.bytes
    }

    init(_ machine: MetaStateMachine, load: NodeLoad?) {
        self.load = load
        let state = machine.state
        sequence = state.sequence
        rollingHash = state.rollingHash
        rulesGeneration = state.rules.number
        failure = machine.failure ?? ""
        let range = machine.hashRange
        let first = max(range.lowerBound, range.upperBound > 64 ? range.upperBound - 64 : 0)
        hashes = (first...range.upperBound).compactMap { sequence in
            machine.rollingHash(at: sequence).map { Sample(sequence: sequence, hash: $0) }
        }
    }

    init(decoding bytes: [UInt8]) throws(MetaFormatError) {
        var reader = MetaReader(bytes)
        sequence = try reader.number()
        rollingHash = try reader.number()
        hashes = try reader.list(limit: 1024) { reader throws(MetaFormatError) in
            Sample(sequence: try reader.number(), hash: try reader.number())
        }
        rulesGeneration = try reader.number()
        failure = try reader.text(limit: 65_536)
        leader = try reader.text(limit: 65_536)
        hasQuorum = try reader.number() != 0
        voters = try reader.number()
        if reader.remaining > 0 { load = try NodeLoad.read(&reader) }
    }
}

/// The cluster as one node sees it.
package struct ClusterStatus: Sendable {
    package struct Node: Sendable {
        package var member: ClusterMember
        package var isAlive: Bool
        package var isSelf: Bool
        package var isLeader: Bool
        /// `voter`, `standby`, `joining` or `stream`; `none` for a core that has to join again.
        package var part: String
        /// Commands that it has not applied yet, as far as any node that answers has; nil when it did not say.
        package var lag: UInt64?
        package var rulesGeneration: UInt64?
        package var failure: String?
        /// Nil when it did not say.
        package var load: NodeLoad?
        /// Nil if its facts are unknown.
        package var measurement: Measurement?
    }

    package struct Measurement: Sendable {
        package var fitness: Fitness
        package var ageMilliseconds: Int64
        /// See ``ClusterFitness/missingLinks(of:)``.
        package var missingLinks: (outbound: [String], inbound: [String])

        init?(of name: String, on board: FitnessBoard.Snapshot, now: Int64) {
            guard let fitness = board.fitness[name], let measuredAt = board.measuredAt[name] else { return nil }
            self.fitness = fitness
            ageMilliseconds = now - measuredAt
            missingLinks = board.fitness.missingLinks(of: fitness.facts)
        }
    }

    package var clusterID: UInt64
    package var name: String
    package var epoch: UInt64
    package var featureLevel: UInt32
    /// Sorted by name.
    package var nodes: [Node]
    package var leader: String?
    /// Whether changes are possible as far as this node can see.
    package var hasQuorum: Bool
    package var voters: Int
    package var sequence: UInt64
    /// Of this node's log; nil where it has none.
    package var snapshots: ConsensusSnapshots?
    /// Why this node is no member any more.
    package var problem: String?
    /// What to do about it.
    package var remedy: String?
    /// The members that this node cannot link to because of their version.
    package var incompatible: [String] = []
    /// Applies while ``hasQuorum`` is false.
    package var missingLeader: MissingLeader
}
