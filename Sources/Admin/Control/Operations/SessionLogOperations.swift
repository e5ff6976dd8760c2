import Broker
import Buffers
import Membership
import Mesh
import Replication

/// A node's part in the session log.
package struct SessionLogRecord: ControlMessage {
    /// `lone`, `leader`, `follower`, `copying` or `none`.
    package var part: String
    /// The node that serves this one.
    @Nullable package var leader: String?
    package var voters: [String]
    /// The entries in this node's store; null without a store, like the next.
    @Nullable package var applied: Int?
    /// Committed entries that the store lacks.
    @Nullable package var lag: Int?
    /// Sent to the leader and not committed yet.
    package var unconfirmedBytes: Int
    @Nullable package var failure: String?
}

extension SessionLogRecord {
    /// Nil for a node that stores no sessions. Blocks for at most half a second.
    init?(of node: BrokerNode) {
        guard let status = node.sessionLog?.status() else { return nil }
        self.init(
            part: status.part.rawValue, leader: status.leader, voters: status.voters.sorted(),
            applied: status.applied.map { Int(clamping: $0) }, lag: status.lag.map { Int(clamping: $0) },
            unconfirmedBytes: status.unconfirmedBytes, failure: status.failure)
    }
}

/// The hash of a core's session store.
package struct SessionLogDigest: ControlMessage {
    package var node: String
    /// Hashes are comparable only where this is equal.
    @Nullable package var applied: Int?
    /// Null while the store is being copied.
    @Nullable package var digest: String?
}

/// What nodes ask each other for `cluster status` and `cluster check`.
enum SessionLogOperations {
    private static let digestAttempts = 3

    static let all: [any AnyControlOperation] = [status, digest]

    private static let status = ControlOperation<Empty, [SessionLogRecord]>.query("session-log.status") { plane, _, _ in
        SessionLogRecord(of: plane.node).map { [$0] } ?? []
    }.with(peerTimeout: .seconds(1))

    private static let digest = ControlOperation<Empty, SessionLogDigest>.query("session-log.digest") { plane, _, _ in
        let status = plane.node.sessionLog?.status(withDigest: true)
        if let failure = status?.failure { throw ControlError(.failed, "its session store has failed: \(failure)") }
        return SessionLogDigest(
            node: plane.nodeName, applied: status?.applied.map { Int(clamping: $0) },
            digest: status?.digest.map(metaHex))
    }.with(peerTimeout: .seconds(35))

    /// By node name, for the members that answer within a second.
    static func records(_ plane: ControlPlane, meanwhile: () -> Void) throws(ControlError) -> [String: SessionLogRecord]
    {
        let answers = try plane.gather(status, Empty(), as: .local("status"), meanwhile: meanwhile).answers
        return answers.reduce(into: [:]) { $0[$1.node] = $1.value.first }
    }

    /// Compares the stores of the cores that are up. It asks again if an entry was applied between their answers.
    /// - Returns: the hashes, and what is wrong by node name.
    static func compare(
        _ plane: ControlPlane, _ cluster: ClusterNode, as caller: Caller
    ) throws(ControlError) -> (digests: [SessionLogDigest], problems: [String: String]) {
        let alive = cluster.alive
        let cores = cluster.store.state.members.values.filter { $0.role == .core && alive[$0.name] == $0.id }.map(
            \.name)
        var gathered = try plane.gather(digest, Empty(), as: caller, on: cores)
        for _ in 1..<digestAttempts where Set(gathered.values.compactMap(\.applied)).count > 1 {
            guard differences(gathered.values).isEmpty else { break }
            cluster.runtime.sleep(milliseconds: 200)
            gathered = try plane.gather(digest, Empty(), as: caller, on: cores)
        }
        var problems = differences(gathered.values)
        for failure in gathered.failures { problems[failure.node] = failure.error.message }
        return (gathered.values, problems)
    }

    private static func differences(_ digests: [SessionLogDigest]) -> [String: String] {
        var problems: [String: String] = [:]
        let known = digests.filter { $0.digest != nil }
        for own in known {
            let peers = known.filter { $0.applied == own.applied }
            let others = peers.filter { $0.digest != own.digest }.map(\.node)
            // A majority is taken to be right.
            guard others.count * 2 >= peers.count else { continue }
            problems[own.node] =
                "its sessions differ from those of \(others.joined(separator: ", ")) after \(own.applied ?? 0) entries: "
                + "it must leave and join again"
        }
        return problems
    }
}
