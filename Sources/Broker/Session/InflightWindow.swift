/// A QoS 1 or 2 message that was given a packet identifier. [MQTT-4.4.0-1]
struct InflightEntry {
    enum Phase: UInt8 {
        case free
        /// PUBLISH is to be acknowledged by PUBACK or PUBREC. [MQTT-4.3.2-3] [MQTT-4.3.3-3] [MQTT3-2.3.1-3]
        /// [MQTT3-4.3.2-1]
        case published
        /// PUBREL is to be acknowledged by PUBCOMP. [MQTT-4.3.3-5]
        case released
    }

    var phase = Phase.free
    var qos: UInt8 = 0
    var isRetained = false
    /// Sent on the current connection, so that it takes a place in the client's window.
    var isOutstanding = false
    var packetIdentifier: UInt16 = 0
    /// Order of sending.
    var sequence: UInt64 = 0
    /// Order of the PUBRECs, which is that of the PUBRELs. [MQTT-4.6.0-4]
    var release: UInt64 = 0
    /// Nil once the receiver has the message (QoS 2 after PUBREC).
    var message: Message?
    var identifiers = SubscriptionIdentifiers()
    /// In the queue of a persistent session; ``noPosition`` when the message is in memory alone.
    var position = noPosition

    static let noPosition = UInt64.max
    /// The position of a message from a stream.
    static let streamed = UInt64.max - 1

    var delivery: DeliveryTraits { DeliveryTraits(qos: qos, isRetained: isRetained, identifier: identifiers.first) }

    /// Of what is sent again: the PUBRELs in the order of the PUBRECs, then the PUBLISHes in theirs. [MQTT-4.6.0-1] [MQTT-4.6.0-4]
    static func isSentBefore(_ one: InflightEntry, _ other: InflightEntry) -> Bool {
        (other.phase.rawValue, one.release, one.sequence) < (one.phase.rawValue, other.release, other.sequence)
    }
}

/// The messages on their way to one client, in a ring indexed by packet identifier: no dictionary, no allocation once
/// it has grown to what the client lets be in flight.
struct InflightWindow {
    private var entries: [InflightEntry] = []
    /// Those that had to give way to a later one in their slot: a client may leave one message unanswered while many others pass.
    private var strays: [UInt16: InflightEntry] = [:]
    private var nextIdentifier: UInt16 = 1
    private var nextSequence: UInt64 = 0
    private var nextRelease: UInt64 = 0
    /// Entries in use.
    private(set) var count = 0
    /// How many of them take a place in the client's window.
    private(set) var outstanding = 0
    /// What a resumed session has still to send again, the next one last.
    private var resend: [UInt16] = []

    /// A client that never completes what it has received takes identifiers for good. Well below all of them, so that a
    /// free one is found soon.
    static let mostEntries = 60_000

    /// Whether one more message may be sent.
    /// - Parameter limit: what the client lets be outstanding.
    @inline(__always)
    func hasRoom(limit: Int) -> Bool { outstanding < limit && count < Self.mostEntries }

    private func slot(_ identifier: UInt16) -> Int { Int(identifier) & (entries.count - 1) }

    /// Takes the next free packet identifier and puts the message under it; there is room. [MQTT-2.2.1-4] [MQTT-4.3.2-1]
    /// [MQTT-4.3.3-1] [MQTT3-2.3.1-4]
    mutating func add(_ message: Message, qos: UInt8, isRetained: Bool, identifiers: SubscriptionIdentifiers) -> UInt16
    {
        if (count + 1) * 2 > entries.count { grow() }
        while entries[slot(nextIdentifier)].phase != .free || !strays.isEmpty && strays[nextIdentifier] != nil {
            advanceIdentifier()
        }
        let identifier = nextIdentifier
        advanceIdentifier()
        nextSequence += 1
        let position = slot(identifier)
        entries[position].phase = .published
        entries[position].qos = qos
        entries[position].isRetained = isRetained
        entries[position].isOutstanding = true
        entries[position].packetIdentifier = identifier
        entries[position].sequence = nextSequence
        entries[position].message = message
        entries[position].identifiers = identifiers
        count += 1
        outstanding += 1
        return identifier
    }

    // MARK: Persistent sessions: identifiers follow from positions

    /// Whether the identifier is free.
    func canAdd(_ identifier: UInt16) -> Bool {
        guard !entries.isEmpty else { return true }
        // Looked at in place: a copy of the entry would count its message's owners.
        let place = slot(identifier)
        if entries[place].phase != .free, entries[place].packetIdentifier == identifier { return false }
        return strays.isEmpty || strays[identifier] == nil
    }

    /// Whether nearly all other identifiers have been used since this one was: nobody will answer it on this connection.
    func isForgotten(_ identifier: UInt16) -> Bool {
        entry(identifier).map { nextSequence - $0.sequence > 65_000 } ?? false
    }

    /// Puts a message under its identifier; ``canAdd(_:)`` has been asked. Without the message its PUBREL is next, behind those there are.
    mutating func add(
        _ message: Message?, qos: UInt8, isRetained: Bool, identifiers: SubscriptionIdentifiers, identifier: UInt16,
        position: UInt64
    ) {
        if (count + 1) * 2 > entries.count { grow() }
        nextSequence += 1
        if message == nil { nextRelease += 1 }
        let place = slot(identifier)
        if entries[place].phase != .free, entries[place].packetIdentifier != identifier {
            strays[entries[place].packetIdentifier] = entries[place]
        }
        entries[place] = InflightEntry(
            phase: message == nil ? .released : .published, qos: qos, isRetained: isRetained, isOutstanding: true,
            packetIdentifier: identifier, sequence: nextSequence, release: message == nil ? nextRelease : 0,
            message: message, identifiers: identifiers, position: position)
        count += 1
        outstanding += 1
    }

    /// Takes out what awaits PUBACK or PUBREC, oldest first.
    mutating func takePublished() -> [(position: UInt64, qos: UInt8)] {
        let published = unacknowledged
        for entry in published { discard(entry.packetIdentifier) }
        if count == 0 { (entries, strays) = ([], [:]) }
        return published.filter { $0.position != InflightEntry.noPosition }.map { ($0.position, $0.qos) }
    }

    mutating func discardStreamed() {
        for entry in used where entry.position == InflightEntry.streamed { discard(entry.packetIdentifier) }
    }

    private var used: [InflightEntry] { count == 0 ? [] : entries.filter { $0.phase != .free } + strays.values }

    private mutating func advanceIdentifier() { nextIdentifier = nextIdentifier == .max ? 1 : nextIdentifier + 1 }

    /// Doubles the ring; two entries never fall on one slot, since a larger mask only tells more of them apart.
    private mutating func grow() {
        let before = entries.count
        entries.append(contentsOf: repeatElement(InflightEntry(), count: max(16, before)))
        // Each stays, or goes to the new half.
        for place in 0..<before where entries[place].phase != .free {
            entries.swapAt(place, slot(entries[place].packetIdentifier))
        }
    }

    func entry(_ identifier: UInt16) -> InflightEntry? {
        guard !entries.isEmpty else { return nil }
        let entry = entries[slot(identifier)]
        if entry.phase != .free, entry.packetIdentifier == identifier { return entry }
        return strays.isEmpty ? nil : strays[identifier]
    }

    /// Changes an entry that is there.
    private mutating func update(_ identifier: UInt16, _ body: (inout InflightEntry) -> Void) {
        if entries[slot(identifier)].packetIdentifier == identifier {
            body(&entries[slot(identifier)])
        } else if var stray = strays[identifier] {
            body(&stray)
            strays[identifier] = stray
        }
    }

    /// Ends an exchange: PUBACK, PUBCOMP, or PUBREC with an error.
    /// - Returns: the message, if this identifier was in flight in that phase.
    mutating func finish(_ identifier: UInt16, phase: InflightEntry.Phase, qos: UInt8) -> InflightEntry? {
        guard !entries.isEmpty else { return nil }
        let place = slot(identifier)
        var entry = InflightEntry()
        if entries[place].packetIdentifier == identifier, entries[place].phase == phase, phase != .free,
            entries[place].qos == qos
        {
            swap(&entry, &entries[place])
        } else {
            guard let stray = strays[identifier], stray.phase == phase, stray.qos == qos else { return nil }
            strays[identifier] = nil
            entry = stray
        }
        count -= 1
        // A client may acknowledge what it got on an earlier connection.
        if entry.isOutstanding { outstanding -= 1 }
        return entry
    }

    /// PUBREC: the receiver has the message, PUBREL follows.
    /// - Returns: the entry as it was; nil when the identifier is unknown.
    mutating func release(_ identifier: UInt16) -> InflightEntry? {
        guard let entry = entry(identifier), entry.qos == 2 else { return nil }
        // A PUBREC that comes again changes nothing in the order.
        guard entry.phase != .released else { return entry }
        nextRelease += 1
        let order = nextRelease
        update(identifier) {
            $0.phase = .released
            $0.message = nil
            $0.release = order
        }
        return entry
    }

    /// Takes an entry out whose message cannot be sent to this client.
    mutating func discard(_ identifier: UInt16) {
        guard let entry = entry(identifier) else { return }
        _ = finish(identifier, phase: entry.phase, qos: entry.qos)
    }

    // MARK: A resumed session [MQTT-4.4.0-1]

    /// Nothing has been sent on the new connection yet: the PUBRELs are next, then the PUBLISHes, each in their order.
    mutating func beginResend() {
        outstanding = 0
        for position in entries.indices { entries[position].isOutstanding = false }
        strays = strays.mapValues { stray in
            var stray = stray
            stray.isOutstanding = false
            return stray
        }
        resend = used.sorted { InflightEntry.isSentBefore($1, $0) }.map(\.packetIdentifier)
    }

    /// The next entry to send again. A PUBREL neither waits for a place in the window nor takes one, since its message was
    /// sent on an earlier connection; a PUBLISH does both. [MQTT-3.3.4-10] [MQTT-4.9.0-1]
    /// - Parameter limit: how many may be outstanding.
    mutating func nextResend(limit: Int) -> InflightEntry? {
        while let identifier = resend.last {
            guard let entry = entry(identifier) else {
                resend.removeLast()
                continue
            }
            if entry.phase == .published {
                guard outstanding < limit else { return nil }
                update(identifier) { $0.isOutstanding = true }
                outstanding += 1
            }
            resend.removeLast()
            return entry
        }
        return nil
    }

    /// Whether the message awaits its PUBACK or PUBREC.
    func contains(_ id: MessageID) -> Bool { used.contains { $0.message?.header.id == id } }

    var hasResends: Bool { !resend.isEmpty }

    /// The number of the message that was added last, 0 before the first.
    var lastSequence: UInt64 { nextSequence }

    /// What was added no later than that, in order; asked when nothing is to be sent again any more.
    func unanswered(upTo sequence: UInt64) -> [InflightEntry] {
        used.filter { $0.sequence <= sequence }.sorted(by: InflightEntry.isSentBefore)
    }

    /// What has not been acknowledged at all, in the order of sending: for a session that ends.
    var unacknowledged: [InflightEntry] {
        used.filter { $0.phase == .published }.sorted { $0.sequence < $1.sequence }
    }

    mutating func removeAll() { self = InflightWindow() }
}
