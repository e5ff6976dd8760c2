import Buffers
import Membership
import Sessions

/// What a node and the leader send each other on the lane `replication`. The first byte is the kind.
///
/// A node ignores unknown kinds and trailing fields, but not unknown ``ShardEvent``s.
enum MessageKind: UInt8 {
    // To the leader.
    case hello = 1
    case report = 2
    /// A ``LogEntry/batch(run:number:commands:)`` follows.
    case batch = 3
    case relay = 4
    case unsentRequest = 5
    /// An ``Urgency`` follows, and then the same as in ``batch``.
    case delayableBatch = 6
    // From the leader.
    case announcement = 16
    /// The generation that was fenced follows.
    case fenced = 17
    case update = 18
    // Between any two nodes.
    /// Asks whether a leader serves the receiver.
    case probe = 19
    /// A flag follows.
    case probeAnswer = 20
    /// What a node says about its queues of rows follows.
    case rowReport = 21

    var isForLeader: Bool { rawValue < Self.announcement.rawValue }

    func message(_ body: (OutputBuffer) -> Void) -> OutputBuffer {
        let buffer = OutputBuffer()
        buffer.append(rawValue)
        body(buffer)
        return buffer
    }
}

/// A node's answer to the announcement of a leader that does not serve it yet.
struct Hello {
    var term: UInt64
    /// Rises each time the node begins to follow a leader, even the same one.
    var attempt: UInt64
    var registration: Registration
    /// Some leader has served this generation.
    var isRegistered: Bool
    /// The node has all its grants up to this epoch.
    var lastGrant: UInt64
    /// Of the filters that it has; nil if it has never had them.
    var filterDigest: UInt64?
    var report: NodeReport

    func append(to buffer: OutputBuffer) {
        buffer.append(littleEndian: term)
        buffer.append(littleEndian: attempt)
        registration.append(to: buffer)
        buffer.append(flag: isRegistered)
        buffer.append(littleEndian: lastGrant)
        buffer.append(flag: filterDigest != nil)
        if let filterDigest { buffer.append(littleEndian: filterDigest) }
        report.append(to: buffer)
    }
}

extension Hello {
    init(_ input: inout StoredReader) {
        self.init(
            term: input.integer(), attempt: input.integer(), registration: Registration(&input),
            isRegistered: input.flag(),
            lastGrant: input.integer(), filterDigest: input.flag() ? input.integer() : nil, report: NodeReport(&input))
    }
}

/// A node's answer to each announcement, and to each change of the filters.
struct NodeReport: Equatable {
    /// The ``UpdateHeader/filterVersion`` that it routes by.
    var filterVersion: UInt64 = 0
    /// The log entries that its own store has; nil unless it is a core that is up to date.
    var applied: UInt64?
    var isDiskFull = false
    /// It is importing the sessions of an earlier version.
    var isUpgrading = false
    /// It has not received all retained messages since it joined or started.
    var lacksRetained = false
    /// Its messages in memory are near their limit, so its sessions get small windows.
    var isMemoryFull = false
    /// Its strategy for shared groups needs ``ShardEvent/members(group:_:)``.
    var wantsGroupMembers = false
    /// It leaves its clients to other nodes, and is to hold no session or delayed message.
    var isUnfit = false

    func append(to buffer: OutputBuffer) {
        buffer.append(littleEndian: filterVersion)
        buffer.append(flag: applied != nil)
        if let applied { buffer.append(littleEndian: applied) }
        for flag in [isDiskFull, isUpgrading, lacksRetained, isMemoryFull, wantsGroupMembers, isUnfit] {
            buffer.append(flag: flag)
        }
    }
}

extension NodeReport {
    init(_ input: inout StoredReader) {
        self.init(
            filterVersion: input.integer(), applied: input.flag() ? input.integer() : nil, isDiskFull: input.flag(),
            isUpgrading: input.flag(), lacksRetained: input.flag(), isMemoryFull: input.flag(),
            wantsGroupMembers: input.flag(), isUnfit: input.flag())
    }
}

/// The leader's heartbeat to all nodes.
struct Announcement: Equatable {
    var clusterID: UInt64
    /// The sequence of the leader's barrier, so a later leader has a higher one.
    var term: UInt64
    /// The log entries that the leader has applied.
    var sequence: UInt64
    var isDiskFull: Bool
    /// Some node is importing the sessions of an earlier version, so the subscriptions are incomplete.
    var isUpgrading: Bool
    /// The nodes that are served and not upgrading.
    var upgraded: [String]
    /// The cores that vote.
    var voters: [String]
    var broadcasts: [Broadcast] = []
    /// The voters that have not reported a current store.
    var outdated: [String] = []
    var group = SessionGroupFacts.leaderless

    func append(to buffer: OutputBuffer) {
        for number in [clusterID, term, sequence] { buffer.append(littleEndian: number) }
        buffer.append(flag: isDiskFull)
        buffer.append(flag: isUpgrading)
        for names in [upgraded, voters] { buffer.append(list: names) { buffer.append(counted: $0) } }
        buffer.append(list: broadcasts) { broadcast in
            buffer.append(counted: broadcast.filter)
            buffer.append(littleEndian: UInt32(clamping: broadcast.sessions))
        }
        buffer.append(list: outdated) { buffer.append(counted: $0) }
        group.append(to: buffer)
    }
}

extension Announcement {
    init(_ input: inout StoredReader) {
        self.init(
            clusterID: input.integer(), term: input.integer(), sequence: input.integer(), isDiskFull: input.flag(),
            isUpgrading: input.flag(), upgraded: input.list { $0.text() }, voters: input.list { $0.text() })
        broadcasts = input.list { Broadcast(filter: $0.text(), sessions: Int($0.integer(UInt32.self))) }
        outdated = input.list { $0.text() }
        group = SessionGroupFacts(&input, sequence: sequence)
    }
}

/// Begins what the leader tells one node about a round of entries.
///
///     header · counted changes of the filters (present (1) · key) · for each shard: its number (1) · urgent (1) · counted events
struct UpdateHeader {
    var term: UInt64
    var generation: UInt64
    /// The first update to this node from this leader.
    var isWelcome: Bool
    /// The changes list all filters.
    var replacesFilters: Bool
    var filterVersion: UInt64
    /// The node's batches up to this one are committed.
    var confirmed: UInt64
    var lastGrant: UInt64
    var hasMoreGrants: Bool

    func append(to buffer: OutputBuffer) {
        buffer.append(littleEndian: term)
        buffer.append(littleEndian: generation)
        buffer.append(flag: isWelcome)
        buffer.append(flag: replacesFilters)
        buffer.append(littleEndian: filterVersion)
        buffer.append(littleEndian: confirmed)
        buffer.append(littleEndian: lastGrant)
        buffer.append(flag: hasMoreGrants)
    }
}

extension UpdateHeader {
    init(_ input: inout StoredReader) {
        self.init(
            term: input.integer(), generation: input.integer(), isWelcome: input.flag(), replacesFilters: input.flag(),
            filterVersion: input.integer(), confirmed: input.integer(), lastGrant: input.integer(),
            hasMoreGrants: input.flag())
    }
}
