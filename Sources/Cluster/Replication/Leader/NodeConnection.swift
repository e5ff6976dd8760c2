import Buffers
import DequeModule
import Sessions

/// A node that the leader serves, and what it is still to be told. Confined to the log's turns.
final class NodeConnection {
    /// A session or delayed message that the node has not been sent.
    struct Grant {
        let epoch: UInt64
        /// Nil for a session.
        var delayedKey: [UInt8]?
    }

    private final class Section {
        let events = OutputBuffer()
        var bodyNumber: UInt64 = 0
        var isUrgent = false
    }

    /// Bytes on their way to the node, above which relayed messages are dropped.
    private static let maxRelayBacklog = 64 << 20

    let endpoint: Endpoint
    let registration: Registration
    /// See ``Hello/attempt``.
    let attempt: UInt64
    var report: NodeReport
    /// In the order of their epochs.
    var grants: Deque<Grant> = []
    var lastGrant: UInt64
    /// Batches that subscribed to new filters. Their SUBACKs wait until all nodes route by that version of the filters.
    var barriers: Deque<(batch: UInt64, filterVersion: UInt64)> = []
    /// Bytes on their way to the node at the start of the round.
    var backlog = 0
    /// The node's last batch that has been applied.
    var applied: UInt64

    private var sections: [UInt8: Section] = [:]
    private var lastSection: (shard: UInt8, section: Section)?
    private var bytes = 0
    /// The last ``ShardEvent/unrouted(fromBatch:)``.
    private var sentUnrouted: UInt64?
    private var sent: (confirmed: UInt64, filterVersion: UInt64, lastGrant: UInt64)?

    init(_ hello: Hello, at endpoint: Endpoint, applied: UInt64) {
        (self.endpoint, registration, report, lastGrant) = (endpoint, hello.registration, hello.report, hello.lastGrant)
        (self.applied, attempt) = (applied, hello.attempt)
        report.filterVersion = 0
    }

    /// Messages and grants wait until the node has caught up. On a link, the leader's announcements queue behind them.
    var isCongested: Bool { backlog + bytes > (endpoint == .local ? 4 << 20 : 2 << 20) }

    /// A session's window ends with the message that reaches this size.
    var maxWindowBytes: Int { report.isMemoryFull ? 16 << 10 : 8 << 20 }

    /// Whether the node has been told of that epoch, or will be before anything that is added from here on.
    func knows(_ epoch: UInt64) -> Bool { epoch <= lastGrant }

    /// - Parameter isUrgent: false if the event need not wake its shard.
    func add(_ event: ShardEvent, for shard: UInt8, isUrgent: Bool = true) {
        add(event, to: section(shard), isUrgent: isUrgent)
    }

    /// Precedes the events about a message. Consecutive sessions of a shard share one copy.
    /// - Parameter number: 0 for a body that nobody shares.
    func add(body: Bytes, number: UInt64, for shard: UInt8) {
        let section = section(shard)
        guard number == 0 || number != section.bodyNumber else { return }
        section.bodyNumber = number
        add(.body(body), to: section, isUrgent: true)
    }

    /// Adds another node's messages, unless this one cannot take them.
    func add(_ relay: Relay) -> Bool {
        guard backlog + bytes < Self.maxRelayBacklog else { return false }
        let section = section(relay.target.shard)
        section.bodyNumber = 0
        section.events.append(relay.events)
        bytes += relay.events.count
        return true
    }

    private func add(_ event: ShardEvent, to section: Section, isUrgent: Bool) {
        if isUrgent { section.isUrgent = true }
        let before = section.events.count
        event.append(to: section.events)
        bytes += section.events.count - before
    }

    private func section(_ shard: UInt8) -> Section {
        if let lastSection, lastSection.shard == shard { return lastSection.section }
        let section = sections[shard] ?? Section()
        (sections[shard], lastSection) = (section, (shard, section))
        return section
    }

    /// The message for this round.
    /// - Parameter allFilters: the encoded changes list all filters.
    /// - Returns: nil if the node has nothing to hear.
    func takeUpdate(term: UInt64, filterVersion: UInt64, filters: Bytes, allFilters: Bool = false) -> OutputBuffer? {
        let unrouted = barriers.first?.batch ?? .max
        if exchange(&sentUnrouted, with: unrouted) != unrouted {
            add(.unrouted(fromBatch: unrouted), for: ShardEvent.allShards)
        }
        if let sent, sent == (applied, filterVersion, lastGrant), bytes == 0 { return nil }
        let header = UpdateHeader(
            term: term, generation: registration.generation, isWelcome: sent == nil, replacesFilters: allFilters,
            filterVersion: filterVersion, confirmed: applied, lastGrant: lastGrant, hasMoreGrants: !grants.isEmpty)
        let message = OutputBuffer(capacity: bytes + filters.count + 64 + 8 * sections.count)
        message.append(MessageKind.update.rawValue)
        header.append(to: message)
        message.append(counted: filters)
        for (shard, section) in sections where !section.events.isEmpty {
            message.append(shard)
            message.append(flag: exchange(&section.isUrgent, with: false))
            message.append(counted: section.events.bytes)
            section.events.removeAll()
            section.bodyNumber = 0
        }
        if bytes > 8 << 20 || sections.count > 64 { (sections, lastSection) = ([:], nil) }
        (bytes, sent) = (0, (applied, filterVersion, lastGrant))
        return message
    }
}
