import Buffers
import Dispatcher
import MQTTClient
import MQTTCodec
import RowQueue
import Synchronization

/// A subscription that the other broker has confirmed.
struct RecordedSubscription: Equatable, Sendable {
    let source: String
    let filter: String
    let qos: UInt8
    let isNoLocal: Bool
    let isBridge: Bool

    /// This is a stored format.
    static func encode(_ list: [RecordedSubscription]) -> [UInt8] {
        guard !list.isEmpty else { return [] }
        return OutputBuffer.encode { output in
            output.append(list: list) {
                for text in [$0.source, $0.filter] { output.append(counted: text) }
                output.append($0.qos)
                for flag in [$0.isNoLocal, $0.isBridge] { output.append(flag: flag) }
            }
        }
    }

    /// Empty if it cannot be read.
    static func decode(_ record: [UInt8]) -> [RecordedSubscription] {
        record.withUnsafeBytes { bytes in
            var input = StoredReader(bytes)
            let list = input.list {
                RecordedSubscription(
                    source: $0.text(), filter: $0.text(), qos: $0.byte(), isNoLocal: $0.flag(), isBridge: $0.flag())
            }
            return input.hasFailed ? [] : list
        }
    }
}

/// Keeps a session's subscriptions as its sources want them, and notices when the other broker has lost the session. Confined
/// to the MQTT clients' thread. [ADR-0048]
final class MQTTSubscriber {
    /// One for each filter.
    private struct Request {
        enum State { case sent, granted, refused }

        var packet: SubscribePacket
        /// Positions in the plan.
        var sources: [Int]
        var state = State.sent
        /// It is to be sent again for the retained messages. Until the actions have sent their backlog, these may be older
        /// than this node's.
        var awaitsBacklog = false

        var entry: SubscribePacket.Entry { packet.subscriptions[0] }
    }

    /// What the session log has of the session; nil while it is being read.
    private final class Record: Sendable {
        let key: String
        let subscriptions = Mutex<[RecordedSubscription]?>(nil)

        init(key: String) { self.key = key }
    }

    /// Milliseconds between two attempts of a refused subscription.
    private static let retryInterval: Int64 = 2000
    /// The last one is the online message's.
    private static let identifiers = (PublishWindow.maxIdentifier + 1)..<Int(UInt16.max)

    private var record: Record?
    private var assignment: MQTTSession.Assignment?
    private var requests: [Request] = []
    private var version = ProtocolVersion.v311
    /// Whether the connection has announced a bridge, or has MQTT 5 and subscribes with the options that stand for one.
    private var isBridge = false
    private var nextRetry = Int64.max
    private var connectedAt: Int64 = 0
    private var lastIdentifier = 0
    /// The last connection has ended before its subscriptions were answered, perhaps because of a shared one.
    private var wasCoverUnanswered = false

    var recorded: [RecordedSubscription] { record?.subscriptions.withLock { $0 } ?? [] }
    var hasRefusals: Bool { requests.contains { $0.state == .refused } }

    /// - Parameter done: called on any thread if the result is false.
    /// - Returns: whether it knows what the session should have.
    func load(_ assignment: MQTTSession.Assignment, instance: UInt32, done: @escaping @Sendable () -> Void) -> Bool {
        let plan = assignment.plan
        guard let host = assignment.host else { return true }
        let key = plan.connector.session(of: plan.clientID(instance: instance))
        if let record, record.key == key { return record.subscriptions.withLock { $0 != nil } }
        let loading = Record(key: key)
        record = loading
        host.loadSession(key) { stored in
            loading.subscriptions.withLock { $0 = RecordedSubscription.decode(stored) }
            done()
        }
        return false
    }

    /// Another node may change the session.
    func forget() { record = nil }

    /// - Returns: whether it awaits no answer.
    func begin(
        _ assignment: MQTTSession.Assignment, on connection: ClientConnection, limits: Properties, isResumed: Bool,
        isBridge: Bool
    ) -> Bool {
        self.assignment = assignment
        self.isBridge = isBridge
        version = connection.version
        nextRetry = .max
        connectedAt = MonotonicClock.milliseconds
        if !isResumed { noteNewSession(assignment) }
        requests = makeRequests(of: assignment.plan, limits: limits)
        let known = recorded
        let mayCover = !wasCoverUnanswered && limits.sharedSubscriptionAvailable != false
        for index in requests.indices {
            let hasBacklog = requests[index].sources.contains {
                assignment.plan.sources[$0].sharesRetained
                    && assignment.sentUntil(source: $0, now: connectedAt) < connectedAt
            }
            if hasBacklog {
                requests[index].awaitsBacklog = true
                requests[index].packet.subscriptions[0].options.retainHandling = .ifNew
            }
            let request = requests[index]
            if isResumed, hasOtherOptions(request, than: known) {
                replace(request, on: connection, mayCover: mayCover)
            } else if hasBacklog, connection.version == .v311, subscriptions(of: request).allSatisfy(known.contains) {
                // Before MQTT 5, each SUBSCRIBE brings the retained messages.
                requests[index].state = .granted
            } else {
                request.packet.encode(to: connection.output, version: connection.version)
            }
        }
        return finishIfAnswered(on: connection, isWanted: true)
    }

    /// - Parameter isWanted: false if the sources have changed since.
    /// - Returns: whether all subscriptions are answered.
    func receive(_ ack: SubackPacket, on connection: ClientConnection, isWanted: Bool) -> Bool {
        guard let index = requests.firstIndex(where: { $0.packet.packetIdentifier == ack.packetIdentifier }) else {
            return false
        }
        let refusal = ack.reasons.first(where: \.isError)
        requests[index].state = refusal == nil ? .granted : .refused
        if let refusal, isWanted {
            nextRetry = MonotonicClock.milliseconds + Self.retryInterval
            // MQTT 3 has only the code 0x80.
            let mayBeDenied = refusal == .notAuthorized || refusal == .unspecifiedError
            let advice = mayBeDenied ? "; check its access rules" : ""
            for source in requests[index].sources {
                assignment?.monitors[source].set(
                    .disconnected, "the broker refused the subscription: \(refusal.eventName)\(advice)")
            }
        }
        return finishIfAnswered(on: connection, isWanted: isWanted)
    }

    /// The sources that get the broker's retained messages after this answer.
    func sourcesWithCopies(after ack: SubackPacket) -> [Int] {
        guard let request = requests.first(where: { $0.packet.packetIdentifier == ack.packetIdentifier }),
            !ack.reasons.contains(where: \.isError)
        else { return [] }
        return version != .v5 || request.entry.options.retainHandling == .always ? request.sources : []
    }

    /// Those that were refused, or have waited for a backlog. The connection stays, since it may have other users.
    /// - Parameter sentUntil: see ``MQTTSession/Assignment/sentUntil(source:now:)``.
    func sendDueRequests(on connection: ClientConnection, sentUntil: (Int) -> Int64, now: Int64) {
        let retries = now >= nextRetry
        if retries { nextRetry = .max }
        for (index, request) in requests.enumerated() {
            if request.state == .granted, request.awaitsBacklog,
                request.sources.allSatisfy({ sentUntil($0) > connectedAt })
            {
                requests[index].awaitsBacklog = false
                requests[index].packet.subscriptions[0].options.retainHandling = .always
            } else if request.state != .refused || !retries {
                continue
            }
            requests[index].state = .sent
            requests[index].packet.encode(to: connection.output, version: connection.version)
        }
        connection.flush(now: connection.now)
    }

    private func finishIfAnswered(on connection: ClientConnection, isWanted: Bool) -> Bool {
        guard let assignment, !requests.isEmpty else { return true }
        guard !requests.contains(where: { $0.state == .sent }) else { return false }
        wasCoverUnanswered = false
        let granted = requests.filter { $0.state == .granted }
        for source in granted.flatMap(\.sources) where isWanted {
            let member = assignment.plan.sources[source]
            assignment.monitors[source].noteSubscribed(
                lacksBridge: member.mirrorsRetained && version != .v5 && !isBridge)
        }
        var remaining = recorded.filter { known in !granted.contains { $0.entry.filter == known.filter } }
        if granted.count == requests.count {
            let obsolete = Set(assignment.earlierFilters + remaining.map(\.filter))
                .subtracting(requests.map(\.entry.filter))
            unsubscribe(obsolete.sorted(), on: connection)
            remaining = []
        }
        if assignment.plan.isPersistent { save(remaining + granted.flatMap(subscriptions(of:))) }
        return true
    }

    func noteNewSession(_ assignment: MQTTSession.Assignment) {
        guard !recorded.isEmpty else { return }
        if assignment.plan.isPersistent { for monitor in assignment.monitors { monitor.noteLostSession() } }
        save([])
    }

    private func save(_ subscriptions: [RecordedSubscription]) {
        guard let record, subscriptions != recorded else { return }
        record.subscriptions.withLock { $0 = subscriptions }
        assignment?.host?.saveSession(RecordedSubscription.encode(subscriptions), as: record.key)
    }

    /// Mosquitto keeps the options of an existing subscription, against [MQTT-3.8.4-3], so that has to be removed first. A
    /// shared subscription to the same topics gets what is published meanwhile.
    private func replace(_ request: Request, on connection: ClientConnection, mayCover: Bool) {
        let filter = request.entry.filter
        let cover = "$share/sluice-\(String(stableHash(text: connection.clientID), radix: 16))/\(filter)"
        if mayCover, MQTTSource.topics(of: filter) == filter {
            wasCoverUnanswered = true
            let options = SubscriptionOptions(qos: request.entry.options.qos, retainAsPublished: true)
            SubscribePacket(packetIdentifier: nextIdentifier(), subscriptions: [.init(filter: cover, options: options)])
                .encode(to: connection.output, version: connection.version)
        }
        unsubscribe([filter], on: connection)
        request.packet.encode(to: connection.output, version: connection.version)
        if wasCoverUnanswered { unsubscribe([cover], on: connection) }
    }

    private func unsubscribe(_ filters: [String], on connection: ClientConnection) {
        guard !filters.isEmpty else { return }
        UnsubscribePacket(packetIdentifier: nextIdentifier(), filters: filters)
            .encode(to: connection.output, version: connection.version)
    }

    private func nextIdentifier() -> UInt16 {
        lastIdentifier = (lastIdentifier + 1) % Self.identifiers.count
        return UInt16(Self.identifiers.lowerBound + lastIdentifier)
    }

    // MARK: What the sources want

    private func makeRequests(of plan: MQTTSessionPlan, limits: Properties) -> [Request] {
        var requests: [Request] = []
        for (index, source) in plan.sources.enumerated() where source.isRunning {
            let filter = source.definition.filter
            var options = source.definition.options
            // The broker queues no QoS 0 update while the source is offline.
            if source.mirrorsRetained { options.retainHandling = .always }
            // The source's rules get the same messages and retain flags with either version that the broker may have.
            if source.definition.connector.negotiatesVersion {
                options.retainAsPublished = isBridge || source.mirrorsRetained
                options.noLocal = source.definition.isNoLocal && source.definition.topics == filter || options.noLocal
            }
            if let known = requests.firstIndex(where: { $0.entry.filter == filter }) {
                let other = requests[known].entry.options
                if other.qos != .atMostOnce { options.qos = other.qos }
                if other.retainHandling == .always { options.retainHandling = .always }
                options.noLocal = options.noLocal || other.noLocal
                options.retainAsPublished = options.retainAsPublished || other.retainAsPublished
                requests[known].packet.subscriptions[0].options = options
                requests[known].sources.append(index)
                continue
            }
            var packet = SubscribePacket(
                packetIdentifier: nextIdentifier(),
                subscriptions: [.init(filter: filter, options: options)])
            if plan.sources.count > 1, limits.subscriptionIdentifiersAvailable != false {
                packet.properties.subscriptionIdentifiers = [source.definition.subscriptionIdentifier]
            }
            requests.append(Request(packet: packet, sources: [index]))
        }
        return requests
    }

    private func subscriptions(of request: Request) -> [RecordedSubscription] {
        guard let plan = assignment?.plan else { return [] }
        return request.sources.map {
            RecordedSubscription(
                source: plan.sources[$0].definition.id, filter: request.entry.filter,
                qos: request.entry.options.qos.rawValue,
                isNoLocal: request.entry.options.noLocal && version == .v5, isBridge: isBridge)
        }
    }

    /// Version 0.3 kept no record, and announced a bridge only if it was told to.
    private func hasOtherOptions(_ request: Request, than known: [RecordedSubscription]) -> Bool {
        guard !known.isEmpty else { return isBridge && assignment?.plan.triesBridge == true }
        guard let old = known.first(where: { $0.filter == request.entry.filter }),
            let new = subscriptions(of: request).first
        else { return false }
        return old.isNoLocal != new.isNoLocal || old.isBridge != new.isBridge
    }
}
