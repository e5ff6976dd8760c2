import Buffers
import Dispatcher
import MQTTClient
import MQTTCodec

/// Takes a connection's messages to the rules of its sources, and acknowledges them in order when the host has committed them.
/// The other broker keeps whatever is not acknowledged. [ADR-0041, ADR-0048]
///
/// `@unchecked Sendable`: it is confined to the MQTT clients' thread.
final class SourceInbox: @unchecked Sendable {
    enum Event {
        case advanced
        /// The messages may not be stored, so the connection has to end.
        case failed
    }

    /// What the messages of one connection have in common.
    private final class Intake {
        var assignment: MQTTSession.Assignment
        let version: ProtocolVersion
        let routes: SourceRoutes
        /// The positions of the sources whose next messages follow a gap.
        var gaps: Set<Int>

        init(_ assignment: MQTTSession.Assignment, version: ProtocolVersion, former: [RecordedSubscription]) {
            self.assignment = assignment
            self.version = version
            routes = SourceRoutes(assignment.plan.sources, former: former)
            gaps = Set(assignment.plan.sources.indices)
        }
    }

    /// The messages that are offered to the host together. `@unchecked Sendable`: only the inbox touches it.
    private final class Round: @unchecked Sendable {
        let assignment: MQTTSession.Assignment
        /// By the source's position in the plan.
        var messages: [SourceMessages?]
        var acknowledgements: ArraySlice<(type: PacketType, identifier: UInt16)> = []
        var bytes = 0
        /// The sources whose messages the host has.
        var outstanding = 0
        /// False once its connection has ended. The next one gets the messages again.
        var isAnswerable = true

        init(_ assignment: MQTTSession.Assignment) {
            self.assignment = assignment
            messages = assignment.plan.sources.map { _ in nil }
        }

        func add(_ message: InboundReader.Message, for source: Int, position: Int, of intake: Intake) {
            if let defect = message.defect { assignment.monitors[source].noteRepaired(defect) }
            if messages[source] == nil {
                let followsGap = intake.gaps.remove(source) != nil
                let planned = assignment.plan.sources[source]
                messages[source] = SourceMessages(
                    sourceID: planned.definition.id, server: planned.definition.server,
                    version: intake.version, returnTopics: planned.returnTopics,
                    followsGap: followsGap)
            }
            messages[source]?.append(flags: message.flags, body: message.body, position: position)
            bytes += message.body.count
        }
    }

    /// Beyond it, reading stops unless an action waits for answers.
    private static let fullBytes = 4 << 20
    /// Beyond it, messages are skipped.
    private static let maxBytes = 32 << 20
    /// Of the memory for one message besides its bytes.
    private static let overhead = 48

    private let client: BackgroundClient
    private let notify: (Event) -> Void
    private let reader = InboundReader()
    /// Nil unless a source runs on the connection.
    private var intake: Intake?
    private var pending: Round?
    private var offered: Round?
    /// A message was skipped that the next connection gets again. Later ones must not overtake it.
    private var hasSkipped = false

    /// By the source's position in the plan of the last connection.
    private(set) var returnPaths: [ReturnPath?] = []
    private var lastVersions: (plan: UInt64, mqtt: ProtocolVersion)?

    /// - Parameter notify: is not called while the connection parses packets.
    init(_ client: BackgroundClient, notify: @escaping (Event) -> Void) {
        self.client = client
        self.notify = notify
    }

    var isEmpty: Bool { pending == nil && offered?.isAnswerable != true }
    var isFull: Bool { pending?.bytes ?? 0 >= Self.fullBytes }
    /// Whether it is ready for the messages that it has skipped.
    var needsRedelivery: Bool { hasSkipped && [pending, offered].allSatisfy { $0?.acknowledgements.isEmpty ?? true } }

    /// - Parameter former: the subscriptions for which the broker may have queued messages.
    func begin(
        _ assignment: MQTTSession.Assignment, version: ProtocolVersion, former: [RecordedSubscription], isResumed: Bool,
        isBridge: Bool
    ) {
        let plan = assignment.plan
        if lastVersions?.plan != plan.version || lastVersions?.mqtt != version {
            lastVersions = (plan.version, version)
            let paths = plan.sources.indices.map { ReturnPath(source: $0, of: plan, version: version) }
            let earlier = exchange(&returnPaths, with: paths)
            // The session may have queued echoes.
            for case let path? in returnPaths where path.own != nil {
                for case let old? in earlier where old.sourceID == path.sourceID { path.own = old.own ?? path.own }
            }
        }
        for case let path? in returnPaths {
            // It may be another broker.
            if !isResumed, path.own != nil { path.own = OwnMessages() }
            path.own?.isBridge = isBridge
            path.own?.interrupt(now: MonotonicClock.milliseconds)
            if plan.isPersistent, !isResumed { path.mirror?.forgetValues() }
        }
        guard assignment.plan.sources.contains(where: \.isRunning) else { return }
        intake = Intake(assignment, version: version, former: former)
    }

    /// Follows an edit that takes no new connection.
    func update(_ assignment: MQTTSession.Assignment) {
        if intake?.assignment.plan.version == assignment.plan.version { intake?.assignment = assignment }
    }

    /// The connection has ended.
    func end() {
        if !isEmpty { for path in returnPaths { path?.mirror?.forgetValues() } }
        intake = nil
        pending = nil
        hasSkipped = false
        offered?.isAnswerable = false
    }

    // MARK: Receiving

    /// While no source runs, the message stays unacknowledged at the broker.
    func append(_ header: FrameHeader, body: Bytes) {
        guard let intake else { return }
        let identifier = InboundReader.packetIdentifier(flags: header.flags, body: body)
        if identifier != 0 { for path in returnPaths { path?.own?.cancelCheck() } }
        let isOverfull = pending?.bytes ?? 0 >= Self.maxBytes
        if hasSkipped || isOverfull, identifier != 0, intake.assignment.plan.isPersistent { return hasSkipped = true }
        let round = pending ?? Round(intake.assignment)
        pending = round
        let position = round.acknowledgements.endIndex
        // QoS 2 comes from a session that another client has begun.
        if identifier != 0 { round.acknowledgements.append((header.flags & 4 == 0 ? .puback : .pubrec, identifier)) }
        round.bytes += Self.overhead
        do {
            let message = try reader.read(body, flags: header.flags, version: intake.version)
            let isRouted = intake.routes.forEachSource(of: message.view) { source in
                guard !isOverfull else {
                    intake.gaps.insert(source)
                    return round.assignment.monitors[source].noteDropped("its rules are too far behind")
                }
                guard returnPaths[source]?.admit(message, identifier: identifier) ?? true else { return }
                round.add(message, for: source, position: position, of: intake)
            }
            if !isRouted { round.assignment.runningMonitors[0].noteDropped("no running source has its topic") }
        } catch {
            round.assignment.runningMonitors[0].noteDropped("it cannot be read: \(error.message)")
        }
    }

    /// The broker is about to send the source its retained messages.
    func expectCopies(for source: Int) { returnPaths[source]?.mirror?.expectCopies(now: MonotonicClock.milliseconds) }

    /// Offers the corrections of ``RetainedMirror``, and ages ``OwnMessages``.
    func maintain(sentUntil: (Int) -> Int64, isSubscribed: Bool, now: Int64) {
        guard intake != nil, !hasSkipped else { return }
        for case let path? in returnPaths {
            if !isSubscribed { path.own?.interrupt(now: now) }
            add(path.own?.age(now: now) ?? [], for: path.source)
            guard path.mirror?.hasCorrections == true else { continue }
            add(path.mirror?.takeCorrections(sentUntil: sentUntil(path.source)) ?? [], for: path.source)
        }
        offer()
    }

    /// The broker has answered all that the actions have sent.
    /// - Returns: whether a ping is to be sent; see ``OwnMessages``.
    func beginEchoCheck() -> Bool {
        guard isEmpty, !hasSkipped else { return false }
        return returnPaths.count { $0?.own?.beginCheck(now: MonotonicClock.milliseconds) == true } > 0
    }

    func endEchoCheck() {
        for case let path? in returnPaths { add(path.own?.endCheck() ?? [], for: path.source) }
    }

    /// - Parameter packets: of messages that need no acknowledgement.
    private func add(_ packets: [[UInt8]], for source: Int) {
        guard let intake else { return }
        let version = intake.version
        for packet in packets {
            let round = pending ?? Round(intake.assignment)
            pending = round
            do {
                try packet.withUnsafeBytes { bytes in
                    guard let header = try FrameHeader.read(bytes, version: version) else { return }
                    let body = Bytes(rebasing: bytes[header.headerLength...])
                    let message = try reader.read(body, flags: header.flags, version: version)
                    round.add(message, for: source, position: round.acknowledgements.endIndex, of: intake)
                }
            } catch { round.assignment.monitors[source].noteDropped("it cannot be read: \(error)") }
        }
    }

    // MARK: Committing

    /// One round at a time keeps the order. The next one gathers meanwhile.
    func offer() {
        guard offered == nil, let round = pending.take() else { return }
        let sources = round.messages.indices.filter { round.messages[$0] != nil }
        round.outstanding = sources.count
        guard !sources.isEmpty else { return acknowledge(round) }
        offered = round
        for path in returnPaths { path?.mirror?.noteOffered() }
        for source in sources { hand(source, of: round) }
    }

    private func hand(_ source: Int, of round: Round) {
        guard round.isAnswerable, let messages = round.messages[source], messages.count > 0 else {
            round.outstanding -= 1
            guard round.outstanding == 0 else { return }
            offered = nil
            for path in returnPaths { path?.mirror?.noteApplied(now: MonotonicClock.milliseconds) }
            offer()
            return notify(.advanced)
        }
        round.assignment.host?.take(messages) { [self] outcome in
            client.execute { self.finish(source, of: round, outcome) }
        }
    }

    private func finish(_ source: Int, of round: Round, _ outcome: SourceOutcome) {
        let monitor = round.assignment.monitors[source]
        switch outcome {
        case .postponed where round.isAnswerable:
            monitor.noteHeld()
            for path in returnPaths { path?.own?.interrupt(now: MonotonicClock.milliseconds) }
            return client.execute(after: .milliseconds(20)) { self.hand(source, of: round) }
        case .unknown where round.isAnswerable: notify(.failed)
        case .committed(let count):
            monitor.noteReceived(count)
            round.messages[source]?.removeFirst(count)
            if round.isAnswerable { acknowledge(round) }
        case .postponed, .unknown: break
        }
        hand(source, of: round)
    }

    /// Up to the first message that a source has not committed. [MQTT-4.6.0-2]
    private func acknowledge(_ round: Round) {
        guard let connection = client.connection else { return }
        let end = round.messages.compactMap { $0?.firstPosition }.min() ?? round.acknowledgements.endIndex
        for (type, identifier) in round.acknowledgements[..<end] { connection.acknowledge(type, identifier) }
        round.acknowledgements = round.acknowledgements[end...]
        connection.flush(now: connection.now)
    }
}
