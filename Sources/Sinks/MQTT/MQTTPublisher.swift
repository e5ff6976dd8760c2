import Buffers
import Dispatcher
import MQTTClient
import MQTTCodec
import RowQueue

/// Publishes an action's transfers through a session, which may have other users. QoS 0 has no acknowledgement, so the answer
/// to a later packet confirms it. [ADR-0048]
///
/// Rows go in groups, and a group starts when the last one is answered. Normally a transfer is one group. If the broker closes the
/// connection, any unanswered row may be the cause, so these are sent again one by one. A row is refused only if it has closed
/// a connection on which nothing else was published.
///
/// `@unchecked Sendable`: all but ``client`` and ``idleState`` is confined to the MQTT clients' thread.
final class MQTTPublisher: @unchecked Sendable {
    struct Action: Sendable {
        let id: String
        let connector: MQTTConnector
        let broker: String
        /// For a session of its own.
        let clientID: String
        /// Of the plan with its fixed client id; nil without one.
        let fixedSessionKey: String?
        let connectTimeout: Duration
        let hasOneTopic: Bool
        /// Its rows reach the leader, wherever they were made.
        let replicates: Bool
        /// Has the clock of the rows' timestamps.
        let runtime: any Runtime
    }

    /// A write ends with the message that reaches this many bytes.
    private static let maxWrite = 1 << 16
    /// So many rows go alone after a close, and further unanswered ones in groups of this size. A round trip for each of a
    /// whole batch of QoS 0 rows would make an ordinary lost connection slow.
    private static let searchLength = 32

    let action: Action
    private let sessions: MQTTSessions?
    private let own: MQTTSession
    private let mailbox: MQTTWriter.Mailbox
    private let properties = OutputBuffer(capacity: 16)
    private var session: MQTTSession?
    private var suspects: MessageSuspects
    private var transfer: Transfer?
    /// The rows before this one are sent or have their result.
    private var next = 0
    private var group = (end: 0, isAlone: false)
    /// The rows before these ends were sent on an earlier connection; are to go in small groups; are to go alone.
    private var resend = (end: 0, searchEnd: 0, aloneEnd: 0)
    private var inflight = 0
    /// Whether the window has been asked to release open QoS 2 flows, for this transfer and connection.
    private var hasCheckedFlows = false
    private var isInterrupted = false
    /// A transfer has waited in vain for its lease to move to the leader, which an earlier version does not ask for.
    private var staysOffLeader = false
    /// The QoS 0 rows that are sent and not confirmed, in order.
    private var unconfirmed: ArraySlice<Int> = []

    /// - Parameter sessions: nil for a probe.
    init(_ action: Action, sessions: MQTTSessions?, _ mailbox: MQTTWriter.Mailbox) {
        self.action = action
        self.sessions = sessions
        self.mailbox = mailbox
        suspects = MessageSuspects(hasOneTopic: action.hasOneTopic)
        var plan = MQTTSessionPlan(name: action.id, clientID: .fixed(action.clientID), connector: action.connector)
        plan.senders = .all
        own = MQTTSession(MQTTSession.Assignment(plan: plan))
    }

    var client: BackgroundClient { own.client }
    /// See ``Sink/idleState``. Any thread.
    var idleState: QueueHealth.Connection? {
        let followsSession = action.connector.connect.will != nil && !isInOutage
        let state = followsSession ? sessions?.session(of: action)?.state : mailbox.stateSinceOutage.withLock { $0 }
        // Unlike nil, it makes the worker ask again.
        return state ?? .connecting
    }
    /// Its broker has stopped answering, so it reconnects even without rows.
    var isInOutage: Bool { mailbox.stateSinceOutage.withLock { $0?.reason != nil } }
    var hasTransfer: Bool { transfer != nil }
    var awaitsAnswers: Bool { inflight > 0 || !unconfirmed.isEmpty }

    func start(_ transfer: Transfer) {
        let chosen = chooseSession()
        if chosen !== session {
            leaveSession(isStuck: false)
            session = chosen
            mailbox.client.withLock { $0 = chosen.client }
        }
        self.transfer = transfer
        next = 0
        group = (0, false)
        resend = (0, 0, 0)
        hasCheckedFlows = false
        isInterrupted = false
        chosen.request(self)
    }

    /// The transfer ends when its messages in flight are answered. It must have a result for that.
    func interrupt() {
        guard transfer?.isConfirmed.contains(true) == true else { return }
        isInterrupted = true
        group.end = next
    }

    func close() { leaveSession(isStuck: transfer.take() != nil) }

    private func chooseSession() -> MQTTSession {
        guard let planned = sessions?.session(of: action) else { return own }
        staysOffLeader = staysOffLeader && planned.isElsewhere
        // Rows that stay on this node could never be sent otherwise.
        let staysHere = staysOffLeader || !action.replicates && planned.isElsewhere
        return staysHere && action.fixedSessionKey == nil ? own : planned
    }

    private func leaveSession(isStuck: Bool) {
        forgetConnection()
        session.take()?.detach(self, isStuck: isStuck)
    }

    private func end(_ error: ServerError?, _ window: PublishWindow?) {
        if window?.reservedBy === self { window?.reservedBy = nil }
        inflight = 0
        unconfirmed = []
        if let transfer = transfer.take() { mailbox.end(transfer, error) }
    }

    // MARK: The connection

    func noteOutage(_ reason: String) { mailbox.stateSinceOutage.withLock { $0 = .disconnected(reason: reason) } }

    func connectionAccepted() {
        if isInOutage { mailbox.stateSinceOutage.withLock { $0 = .connected } }
        mailbox.isConnected.store(true, ordering: .relaxed)
        mailbox.progress.add(1, ordering: .relaxed)
    }

    /// The connection has ended for a reason that is no message's fault.
    func fail(_ error: ServerError, _ window: PublishWindow) {
        forgetConnection()
        end(error, window)
    }

    /// - Parameter isRetired: an edit has removed the session. Otherwise another node has it, or none.
    func failOnStandby(isRetired: Bool) {
        staysOffLeader = !isRetired
        let advice =
            action.replicates ? "" : "; its rows need buffer.mode: disk and buffer.replicate: auto to get there"
        let reason =
            isRetired
            ? "its connection is being replaced"
            : "its connection runs only on the session log's leader, which this node is not" + advice
        end(.noConnection(reason), session?.window)
    }

    /// The unanswered rows are to be sent on the next connection.
    func rewind() {
        forgetConnection()
        guard let transfer else { return }
        resend.end = max(resend.end, next)
        next = (0..<next).first { !transfer.hasResult($0) } ?? next
        group = (next, false)
    }

    /// The broker has closed the connection, perhaps to refuse a message.
    /// - Parameter wasAlone: whether only one was published on it.
    func connectionClosed(by error: ClientError, wasAlone: Bool, _ window: PublishWindow) {
        let isSuspect = awaitsAnswers
        let wasSingledOut = group.isAlone
        let sentEnd = next
        rewind()
        guard isSuspect, let transfer else { return }
        let row = transfer.rows[next]
        guard wasAlone || wasSingledOut && suspects.hasRefusedTopic(row) else {
            resend.searchEnd = max(resend.searchEnd, sentEnd)
            resend.aloneEnd = next + Self.searchLength
            // Its row is the first on the next connection.
            window.reservedBy = window.reservedBy ?? self
            return
        }
        let refusal =
            MQTTErrors.disconnection(error, topic: row.target, hasOneTopic: action.hasOneTopic)
            ?? suspects.blame(row, for: error)
        guard refusal.concernsOneRow else { return end(refusal, window) }
        transfer.reject(next, refusal)
        end(nil, window)
    }

    private func forgetConnection() {
        inflight = 0
        unconfirmed = []
        hasCheckedFlows = false
        mailbox.isConnected.store(false, ordering: .relaxed)
        mailbox.lacksQoS2.store(false, ordering: .relaxed)
    }

    // MARK: Sending

    /// A write may end the connection, which changes the state at once.
    /// - Parameter mayPublish: false while the connection only finishes what is in flight.
    func advance(on connection: ClientConnection, _ window: PublishWindow, mayPublish: Bool) {
        while let transfer, connection.isEstablished {
            if window.hasAnsweredPings(connection) { confirmUnacknowledged(before: next, of: transfer) }
            if next == group.end {
                guard !awaitsAnswers else { break }
                guard beginGroup(of: transfer, window) else { return end(nil, window) }
            }
            guard mayPublish, acquire(window, for: transfer, on: connection) else { break }
            let start = next
            while next < group.end, connection.output.count < Self.maxWrite,
                publish(next, of: transfer, connection, window)
            { next += 1 }
            connection.flush(now: connection.now)
            guard next != start else { break }
        }
        guard transfer != nil, connection.isEstablished else { return }
        mailbox.lacksQoS2.store(window.lacksQoS2, ordering: .relaxed)
        if next == group.end && !unconfirmed.isEmpty || !mayPublish || window.reservedBy === self {
            window.pingIfNeeded(connection)
        }
    }

    /// - Returns: false if no row is left.
    private func beginGroup(of transfer: Transfer, _ window: PublishWindow) -> Bool {
        while next < resend.end, transfer.hasResult(next) { next += 1 }
        guard next < transfer.rows.count, !isInterrupted else { return false }
        if next < resend.searchEnd, next < resend.aloneEnd || suspects.isSuspect(transfer.rows[next]) {
            group = (next + 1, true)
        } else {
            let end = next < resend.searchEnd ? min(next + Self.searchLength, resend.searchEnd) : transfer.rows.count
            let suspect = suspects.isEmpty ? nil : (next..<end).first { suspects.isSuspect(transfer.rows[$0]) }
            group = suspect == next ? (next + 1, true) : (suspect ?? end, false)
        }
        if !group.isAlone, window.reservedBy === self { window.reservedBy = nil }
        return true
    }

    /// Whether it may send rows of its group at present.
    private func acquire(_ window: PublishWindow, for transfer: Transfer, on connection: ClientConnection) -> Bool {
        guard window.reservedBy == nil || window.reservedBy === self else { return false }
        if !exchange(&hasCheckedFlows, with: true) {
            window.releaseOpenFlows(on: connection, isLikely: session?.mayUseQoS2 == true) {
                transfer.rows[next...].contains { MQTTRecord($0.headers).qos == .exactlyOnce }
            }
        }
        guard connection.isWritable else { return false }
        guard group.isAlone else { return window.isHalfEmpty }
        window.reservedBy = self
        return window.isQuiet(connection)
    }

    /// - Returns: false if the window has no room for it.
    private func publish(_ index: Int, of transfer: Transfer, _ connection: ClientConnection, _ window: PublishWindow)
        -> Bool
    {
        guard index >= resend.end || !transfer.hasResult(index) else { return true }
        let row = transfer.rows[index]
        let record = MQTTRecord(row.headers)
        // [MQTT-3.2.2-11]
        let qos = QoS(rawValue: min(record.qos.rawValue, window.limits.maxQoS)) ?? record.qos
        guard window.hasRoom(for: qos) else { return false }
        var forwarded = record.properties
        var expiry = record.expiryInterval
        if let interval = expiry {
            // [MQTT-3.3.2-5] [MQTT-3.3.2-6]
            let waited = UInt32(clamping: (action.runtime.read().wall - row.eventMilliseconds) / 1000)
            guard waited < max(interval, 1) else {
                transfer.confirm(index, as: .expired)
                return true
            }
            expiry = interval - waited
            properties.removeAll()
            PublishView.forwardableProperties(of: record.properties, to: properties)
            forwarded = properties.bytes
        }
        func packet(_ identifier: UInt16) -> PublishEncoder {
            PublishEncoder(
                topic: row.target, payload: row.body, qos: qos, isDuplicate: false, isRetained: record.isRetained,
                packetIdentifier: identifier, version: connection.version, forwardedProperties: forwarded,
                messageExpiryInterval: expiry, subscriptionIdentifier: 0, otherSubscriptionIdentifiers: nil)
        }
        if let refusal = refusal(size: packet(1).size, isRetained: record.isRetained, window) {
            transfer.reject(index, refusal)
            return true
        }
        packet(window.add(index, of: self, qos: qos)).append(to: connection.output)
        for path in window.returnPaths { path.notePublished(row) }
        if qos == .atMostOnce { unconfirmed.append(index) } else { inflight += 1 }
        return true
    }

    /// [MQTT-3.2.2-14] [MQTT-3.2.2-15]
    @inline(__always)
    private func refusal(size: Int, isRetained: Bool, _ window: PublishWindow) -> ServerError? {
        if isRetained, !window.limits.allowsRetain {
            return MQTTErrors.refusal(.retainNotSupported, "the broker does not support retain")
        }
        let largest = min(action.connector.maxPacketSize, window.limits.maxPacketSize)
        return size > largest ? MQTTErrors.refusal(.packetTooLarge, "the broker accepts at most \(largest) bytes") : nil
    }

    // MARK: Acknowledgements

    func acknowledged(_ row: Int) {
        guard let transfer else { return assertionFailure("A transfer's rows are disowned when it ends.") }
        noteAnswer(to: row, of: transfer)
        confirm(row, of: transfer)
    }

    func refused(_ row: Int, _ reason: ReasonCode, text: String?, _ window: PublishWindow) {
        guard let transfer else { return assertionFailure("A transfer's rows are disowned when it ends.") }
        noteAnswer(to: row, of: transfer)
        let error = MQTTErrors.acknowledgement(
            reason, text, topic: transfer.rows[row].target, hasOneTopic: action.hasOneTopic)
        guard !error.concernsOneRow else { return transfer.reject(row, error) }
        // Later rows are sent again after this one, which keeps their order.
        end(error, window)
        session?.abandon(self)
    }

    private func noteAnswer(to row: Int, of transfer: Transfer) {
        confirmUnacknowledged(before: row, of: transfer)
        mailbox.progress.add(1, ordering: .relaxed)
        inflight -= 1
    }

    private func confirm(_ row: Int, of transfer: Transfer) {
        transfer.confirm(row)
        suspects.noteConfirmed(transfer.rows[row])
        guard let window = session?.window else { return }
        for path in window.returnPaths { path.noteConfirmed(transfer.rows[row], action.runtime) }
    }

    private func confirmUnacknowledged(before end: Int, of transfer: Transfer) {
        guard let first = unconfirmed.first, first < end else { return }
        while let row = unconfirmed.first, row < end { confirm(unconfirmed.removeFirst(), of: transfer) }
        mailbox.progress.add(1, ordering: .relaxed)
    }
}

extension MQTTPublisher.Action {
    /// - Parameter fixedID: nil for a generated one.
    init(
        name: String, _ connector: MQTTConnector, fixedID: String?, connectTimeout: Duration, hasOneTopic: Bool,
        replicates: Bool, runtime: any Runtime
    ) {
        self.init(
            id: "\(MQTTSource.typeName):\(name)", connector: connector, broker: connector.broker,
            // The same for all its connections, so that a new one ends a stale one before it sends the rows again.
            clientID: fixedID ?? connector.clientID(name, instance: .random(in: 0...UInt32.max)),
            fixedSessionKey: fixedID.map { MQTTSessionPlan.key(name: connector.session(of: $0), at: connector) },
            connectTimeout: connectTimeout, hasOneTopic: hasOneTopic, replicates: replicates, runtime: runtime)
    }
}
