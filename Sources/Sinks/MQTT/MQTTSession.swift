import Buffers
import Dispatcher
import MQTTClient
import MQTTCodec
import RowQueue
import Synchronization

/// The connection of one client id, through all edits. It decides when to connect, and passes the packets to its sources and
/// its actions. [ADR-0048]
///
/// `@unchecked Sendable`: all but ``client``, ``isSettled``, ``state`` and ``assign(_:isFinal:)`` is confined to the MQTT clients' thread.
final class MQTTSession: ClientRole, @unchecked Sendable {
    struct Assignment: Sendable {
        var plan: MQTTSessionPlan
        /// Nil for an action's own session.
        var host: (any SourceHost)?
        /// Of the plan's sources.
        var monitors: [SourceMonitor] = []
        /// Filters that an earlier version may have left in the session.
        var earlierFilters: [String] = []
        /// Replaces the host's while a node without peers stops.
        var lastInstance: UInt32?

        /// Nil unless this node may connect.
        var instance: UInt32? { plan.followsLeader ? lastInstance ?? host?.instance : 0 }

        /// Whether the other broker may be keeping messages for the session.
        var mayHaveMessages: Bool { plan.isPersistent && (plan.hasSubscriptions || !earlierFilters.isEmpty) }

        /// - Returns: the time before which the actions with the source's topics have no rows left.
        func sentUntil(source: Int, now: Int64) -> Int64 {
            now - (plan.sources[source].returnTopics.keys.compactMap { host?.backlogAge(ofAction: $0) }.max() ?? 0)
        }
    }

    private struct Attempt {
        let assignment: Assignment
        let instance: UInt32
        /// See ``MQTTSessionPlan/triesBridge``.
        var triesBridge: Bool
        var version: ProtocolVersion
        /// A probe only tests whether the broker is up, and closes after its CONNACK; see ``MQTTSession/fallback(from:after:)``.
        var isProbe = false
        var isAccepted = false
        var establishedAt: Int64?
        /// When it is closed at the latest. Until then it only finishes what is in flight.
        var drainEnd: Int64?
    }

    private static let receiveMaximum: UInt16 = 4096
    /// The session does not expire, as before MQTT 5. [MQTT5 §3.1.2.11.2]
    private static let sessionExpiry = UInt32.max
    private static let tickInterval = Duration.milliseconds(100)
    /// Milliseconds, like the next two.
    private static let drainTimeout: Int64 = 2000
    /// After it, a connection's end no longer counts with earlier failures.
    private static let stableAfter: Int64 = 10_000
    /// After so many, a broker that has accepted a bridge may have been replaced by one that does not.
    private static let failuresToDoubtBridge = 10
    /// For so long a transfer waits for this node to become the one that connects, or for its lease to move.
    private static let standbyTimeout: Int64 = 2000

    let client = BackgroundClient()
    let window = PublishWindow()
    private let subscriber = MQTTSubscriber()
    private lazy var inbox = SourceInbox(client) { [weak self] in self?.inboxChanged($0) }
    /// The assignments that it has not carried out yet.
    private let unsettled = Atomic(0)
    private let shownState = Mutex(QueueHealth.Connection.connecting)
    private var seenAssignments = 0
    private var wanted: Assignment?
    private var isFinal = true
    private var current: Attempt?
    /// They take turns in being first.
    private var publishers: [MQTTPublisher] = []
    /// Whether the plan of the connection has any, and is not idle.
    private var hasSources = false
    private var failures = 0
    /// Whether the server has accepted a connection of the plan's version.
    private var isServerKnown = false
    /// Whether the broker has accepted the last connection, and that had MQTT 3.
    private var hasAcceptedVersion3 = false
    private var nextAttempt: Int64 = 0
    private var waitingSince: Int64?
    private var isTicking = false

    init(_ assignment: Assignment? = nil) { wanted = assignment }

    var isSettled: Bool { unsettled.load(ordering: .acquiring) == 0 }
    var state: QueueHealth.Connection { shownState.withLock { $0 } }
    var mayUseQoS2: Bool { wanted?.plan.mayUseQoS2 == true }
    /// Whether another node of the cluster is the one that connects.
    var isElsewhere: Bool { wanted.map { $0.instance == nil && $0.host?.hasPeers == true } ?? false }
    private var isShared: Bool { hasSources || publishers.count > 1 }
    private var hasTransfer: Bool { publishers.contains(where: \.hasTransfer) }

    /// - Parameters:
    ///   - assignment: nil disconnects, and leaves the session at the other broker.
    ///   - isFinal: whether no connection with its will follows when the actions have none either.
    func assign(_ assignment: Assignment?, isFinal: Bool) {
        unsettled.add(1, ordering: .releasing)
        client.execute { [self] in
            if assignment?.plan.version != wanted?.plan.version {
                endBackoff()
                isServerKnown = false
                hasAcceptedVersion3 = false
            }
            let running = assignment?.activeMonitors ?? []
            for monitor in wanted?.activeMonitors ?? [] where !running.contains(where: { $0 === monitor }) {
                monitor.set(.standby)
            }
            if let assignment { inbox.update(assignment) }
            wanted = assignment
            self.isFinal = isFinal
            seenAssignments += 1
            if isTicking { reconcile() } else { tick() }
        }
    }

    private func tick() {
        reconcile()
        isTicking = wanted != nil || current != nil || hasTransfer
        if isTicking { client.execute(after: Self.tickInterval) { self.tick() } }
    }

    // MARK: Actions

    /// The publisher has a transfer.
    func request(_ publisher: MQTTPublisher) {
        if !publishers.contains(where: { $0 === publisher }) {
            publishers.append(publisher)
            if current?.isAccepted == true { publisher.connectionAccepted() }
        }
        guard current?.establishedAt != nil else {
            updateReading()
            return reconcile()
        }
        advance()
    }

    /// The publisher has abandoned its transfer, and ignores the acknowledgements that are still to come.
    func abandon(_ publisher: MQTTPublisher) {
        window.disown(publisher)
        // A broker may keep a refusal for as long as the connection lasts.
        if publishers.count == 1, wanted?.plan.staysConnected != true { disconnect(isFinal: false) }
    }

    /// - Parameter isStuck: its transfer has timed out or was cancelled. The connection is replaced if it owes answers.
    func detach(_ publisher: MQTTPublisher, isStuck: Bool) {
        publishers.removeAll { $0 === publisher }
        window.disown(publisher)
        if publishers.isEmpty, wanted?.plan.staysConnected != true, current?.drainEnd == nil {
            disconnect(isFinal: isFinal)
        } else if isStuck, let connection = client.connection, connection.isEstablished, !window.isQuiet(connection) {
            disconnect(isFinal: false)
        }
        reconcile()
        advance()
    }

    /// Not at once, since a write may be the cause.
    func writabilityChanged() { client.execute { self.advance() } }

    private func advance() {
        guard let connection = client.connection else { return }
        let published = window.published
        // A publisher that ends its reservation lets those before it go on.
        for _ in 0..<(publishers.count > 1 ? 2 : 1) {
            for publisher in publishers where connection.isEstablished {
                publisher.advance(on: connection, window, mayPublish: current?.drainEnd == nil)
            }
        }
        updateReading()
        // A transfer has a timeout of its own, which may be longer.
        connection.reliesOnPings = hasSources || !hasTransfer
        guard connection.isEstablished else { return }
        if window.published == published {
            if hasTransfer { connection.expectMore() }
        } else if publishers.count > 1 {
            publishers.append(publishers.removeFirst())
        }
    }

    // MARK: Sources

    /// Acknowledgements for the actions are behind the sources' messages, whose rules may be waiting for those actions.
    private func updateReading() { client.connection?.setReading(!inbox.isFull || hasTransfer) }

    private func maintainSources(on connection: ClientConnection, now: Int64) {
        guard let wanted, hasSources, connection.isEstablished else { return }
        let sentUntil = { wanted.sentUntil(source: $0, now: now) }
        inbox.maintain(sentUntil: sentUntil, isSubscribed: !subscriber.hasRefusals, now: now)
        subscriber.sendDueRequests(on: connection, sentUntil: sentUntil, now: now)
        checkEchoes()
    }

    private func checkEchoes() {
        guard hasSources, current?.drainEnd == nil, let connection = client.connection, connection.isEstablished,
            window.isQuiet(connection), !subscriber.hasRefusals, inbox.beginEchoCheck()
        else { return }
        connection.ping(now: connection.now)
    }

    /// While it drains, echoes are left to the next connection.
    func pingAnswered() { if current?.drainEnd == nil { inbox.endEchoCheck() } }

    private func inboxChanged(_ event: SourceInbox.Event) {
        switch event {
        case .advanced:
            updateReading()
            if current?.drainEnd != nil { reconcile() } else { checkEchoes() }
        case .failed:
            disconnect(isFinal: false)
            noteFailure("its messages could not be stored")
        }
    }

    // MARK: The connection

    private func reconcile() {
        let now = MonotonicClock.milliseconds
        let instance = wanted?.instance
        if let attempt = current, isOutdated(attempt, instance: instance) {
            current?.drainEnd = attempt.drainEnd ?? now + Self.drainTimeout
            let isDrained = inbox.isEmpty && client.connection.map { !$0.isEstablished || window.isQuiet($0) } ?? true
            guard isDrained || now >= attempt.drainEnd ?? .max else { return }
            disconnect(isFinal: isFinal && !hasTransfer)
        }
        if seenAssignments > 0 { unsettled.subtract(exchange(&seenAssignments, with: 0), ordering: .releasing) }
        if let connection = client.connection { return maintainSources(on: connection, now: now) }
        guard var wanted, let instance else { return standBy(now) }
        waitingSince = nil
        let reconnects = wanted.plan.keepsConnection || publishers.contains(where: \.isInOutage)
        guard hasTransfer || reconnects && now >= nextAttempt else { return }
        let isReady = subscriber.load(wanted, instance: instance) { [self] in client.execute { self.reconcile() } }
        guard isReady else { return }
        wanted.plan.hasSubscriptions = !subscriber.recorded.isEmpty
        // The session stays offline, so that the broker queues its messages or gives them to its group.
        if wanted.plan.isIdle, wanted.mayHaveMessages, !hasTransfer {
            for monitor in wanted.activeMonitors { monitor.set(.standby) }
            return
        }
        if failures == 0 { for monitor in wanted.activeMonitors { monitor.set(.connecting) } }
        connect(
            Attempt(
                assignment: wanted, instance: instance, triesBridge: wanted.plan.triesBridge,
                version: wanted.plan.connector.firstVersion))
    }

    private func isOutdated(_ attempt: Attempt, instance: UInt32?) -> Bool {
        attempt.drainEnd != nil || attempt.instance != instance || inbox.needsRedelivery
            || attempt.assignment.plan.version != wanted?.plan.version
    }

    private func standBy(_ now: Int64) {
        endBackoff()
        subscriber.forget()
        shownState.withLock { $0 = .connecting }
        for monitor in wanted?.activeMonitors ?? [] { monitor.set(.standby) }
        waitingSince = hasTransfer ? waitingSince ?? now : nil
        guard now - (waitingSince ?? now) >= Self.standbyTimeout else { return }
        for publisher in publishers { publisher.failOnStandby(isRetired: wanted == nil) }
    }

    private func endBackoff() {
        failures = 0
        nextAttempt = 0
    }

    private func connect(_ attempt: Attempt) {
        let plan = attempt.assignment.plan
        var connect = plan.connector.connect
        connect.clientID = plan.clientID(instance: attempt.instance)
        connect.cleanStart = !plan.isPersistent
        connect.version = attempt.version
        connect.isBridge = (connect.isBridge || attempt.triesBridge) && attempt.version != .v5
        if !plan.hasWill || attempt.isProbe { connect.will = nil }
        if plan.isPersistent { connect.properties.sessionExpiryInterval = Self.sessionExpiry }
        // The messages of stopped sources stay unacknowledged, so the broker should send few.
        if !plan.sources.isEmpty || plan.isPersistent {
            connect.properties.receiveMaximum = plan.sources.contains(where: \.isRunning) ? Self.receiveMaximum : 1
        }
        if plan.isIdle {
            connect.will = nil
            // An empty session would later be taken for one with unknown subscriptions.
            if !attempt.assignment.mayHaveMessages {
                connect.cleanStart = true
                connect.properties.sessionExpiryInterval = nil
            }
        }
        current = attempt
        hasSources = !plan.sources.isEmpty && !plan.isIdle
        let timeout = publishers.filter(\.hasTransfer).map(\.action.connectTimeout).max()
        client.open(plan.connector.endpoint, connect, timeout: timeout ?? plan.connector.connectTimeout, role: self) {
            [self] in handle($0)
        }
    }

    private func handle(_ event: ClientConnection.Event) {
        switch event {
        case .established:
            current?.establishedAt = MonotonicClock.milliseconds
            shownState.withLock { $0 = .connected }
            if current?.drainEnd == nil { for monitor in wanted?.unreadMonitors ?? [] { monitor.set(.idle) } }
        case .read:
            // Brokers send each acknowledgement by itself, so most reads of a lone action change nothing.
            guard isShared || window.isHalfEmpty else { return client.connection?.expectMore() ?? () }
            inbox.offer()
            advance()
            if current?.drainEnd != nil { reconcile() } else { checkEchoes() }
        case .failed(let error), .dropped(let error): connectionEnded(error)
        }
    }

    private func connectionEnded(_ error: ClientError) {
        guard let attempt = current else { return }
        let isSuspicious = MQTTErrors.mayRefuseMessage(error) && publishers.contains(where: \.awaitsAnswers)
        // One that keeps ending early may be taken over by another client with its id.
        if let since = attempt.establishedAt, MonotonicClock.milliseconds - since >= Self.stableAfter { failures = 0 }
        let reason = explain(error, attempt)
        var failure = MQTTErrors.connectionEnd(error, text: reason, wasConnected: attempt.establishedAt != nil)
        if window.isReleasing { failure.verdict = .retryable(reason: "\(error): \(MQTTErrors.qos2Advice)") }
        let isAlone = window.published == 1
        let next = attempt.isAccepted ? nil : fallback(from: attempt, after: error)
        forgetConnection()
        if let next { return connect(next) }
        if !attempt.isAccepted { hasAcceptedVersion3 = false }
        guard !isSuspicious else {
            for publisher in publishers { publisher.connectionClosed(by: error, wasAlone: isAlone, window) }
            return reconcile()
        }
        let isSilent = if case .pingTimeout = error { true } else { false }
        for publisher in publishers {
            if isSilent || publisher.isInOutage { publisher.noteOutage(reason) }
            publisher.fail(failure, window)
        }
        noteFailure(reason)
    }

    /// The attempt that follows at once, without what the broker may have refused: MQTT 5, and then the bridge mode.
    ///
    /// Some brokers refuse by closing the connection, but so does a proxy whose broker is down. A close therefore counts
    /// against MQTT 5 only right after the broker has accepted MQTT 3, which a probe finds out.
    private func fallback(from attempt: Attempt, after error: ClientError) -> Attempt? {
        let connector = attempt.assignment.plan.connector
        var next = attempt
        if attempt.version == .v5 {
            guard connector.negotiatesVersion, MQTTErrors.mayRefuseVersion5(error) else { return nil }
            next.version = connector.connect.version
            if case .refused = error { return next }
            next.isProbe = !hasAcceptedVersion3
        } else {
            let expectsBridge = subscriber.recorded.contains(where: \.isBridge) && failures < Self.failuresToDoubtBridge
            guard attempt.triesBridge, !expectsBridge, MQTTErrors.mayRefuseBridge(error) else { return nil }
            next.triesBridge = false
        }
        return next
    }

    private func explain(_ error: ClientError, _ attempt: Attempt) -> String {
        let guess: String? =
            if !isServerKnown {
                error.transportAdvice(for: attempt.assignment.plan.connector.endpoint.scheme)
            } else if attempt.establishedAt != nil, failures > 0 {
                error.takeoverAdvice
            } else {
                nil
            }
        return error.operatorAdvice ?? guess.map { "\(error); \($0)" } ?? error.description
    }

    private func noteFailure(_ reason: String) {
        failures += 1
        let delay: Int64 = min(100 << Int64(min(failures, 6)), 5000)
        nextAttempt = MonotonicClock.milliseconds + delay
        // An action's own session has no ticks.
        if !isTicking { client.execute(after: .milliseconds(delay + 1)) { self.reconcile() } }
        // One lost connection is not an outage.
        if failures > 1 { shownState.withLock { $0 = .disconnected(reason: reason) } }
        for monitor in wanted?.activeMonitors ?? [] { monitor.set(failures > 1 ? .disconnected : .connecting, reason) }
    }

    /// The transfers continue on the next connection.
    private func disconnect(isFinal: Bool) {
        client.close(isFinal: isFinal)
        forgetConnection()
        for publisher in publishers { publisher.rewind() }
    }

    private func forgetConnection() {
        // The lease may move, and a source may run meanwhile.
        if current?.assignment.plan.followsLeader == false { subscriber.forget() }
        current = nil
        inbox.end()
        window.end()
    }

    // MARK: Packets

    func start(_ connection: ClientConnection, limits: Properties) -> Bool {
        guard let attempt = current else { return false }
        let plan = attempt.assignment.plan
        current?.isAccepted = true
        connection.reliesOnPings = hasSources || !hasTransfer
        isServerKnown = true
        hasAcceptedVersion3 = connection.version != .v5
        // MQTT 3.1 does not tell.
        let isResumed = plan.isPersistent && (connection.isSessionPresent || connection.version == .v31)
        guard !attempt.isProbe else {
            // The next connection would take the probe's empty session for the earlier one.
            if !isResumed, !plan.isIdle { subscriber.noteNewSession(attempt.assignment) }
            current?.drainEnd = MonotonicClock.milliseconds
            client.execute { self.reconcile() }
            return false
        }
        // The sources' queued messages come before the SUBACK, and may take longer than an action's connect timeout.
        for publisher in publishers { publisher.connectionAccepted() }
        window.begin(plan, version: connection.version, limits: limits, isResumed: isResumed)
        guard !plan.isIdle else { return true }
        let isBridge = attempt.triesBridge || plan.connector.connect.isBridge
        inbox.begin(
            attempt.assignment, version: connection.version, former: subscriber.recorded, isResumed: isResumed,
            isBridge: isBridge)
        window.returnPaths = inbox.returnPaths.compactMap { $0 }
        return subscriber.begin(
            attempt.assignment, on: connection, limits: limits, isResumed: isResumed, isBridge: isBridge)
    }

    func receive(_ header: FrameHeader, body: Bytes, on connection: ClientConnection, now: Nanoseconds) throws -> Bool {
        switch header.type {
        case .puback, .pubrec, .pubcomp: try window.receive(header.type, body: body, on: connection)
        // While it drains, the next connection gets the message again.
        case .publish: if current?.drainEnd == nil { inbox.append(header, body: body) }
        case .pubrel:
            let identifier = try AckView.parse(body: body, type: .pubrel, version: connection.version).packetIdentifier
            connection.acknowledge(.pubcomp, identifier)
        default:
            let packet = try Packet.decode(header: header, body: body, version: connection.version, from: .server)
            if case .suback(let ack) = packet {
                for source in subscriber.sourcesWithCopies(after: ack) { inbox.expectCopies(for: source) }
                return subscriber.receive(ack, on: connection, isWanted: current?.drainEnd == nil)
            }
        }
        return false
    }
}

extension MQTTSession.Assignment {
    var runningMonitors: [SourceMonitor] { zip(plan.sources, monitors).filter(\.0.isRunning).map(\.1) }
    var unreadMonitors: [SourceMonitor] { zip(plan.sources, monitors).filter(\.0.isUnread).map(\.1) }
    /// Those that show the state of the connection.
    var activeMonitors: [SourceMonitor] { runningMonitors + unreadMonitors }
}

extension ClientConnection {
    /// Appends to ``output``.
    func acknowledge(_ type: PacketType, _ identifier: UInt16) {
        AckEncoder.append(type, packetIdentifier: identifier, reason: .success, version: version, to: output)
    }
}
