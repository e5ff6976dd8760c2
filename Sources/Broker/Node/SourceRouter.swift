import Buffers
import Dispatcher
import Logging
import MQTTCodec
import RowQueue
import RuleEngine

/// Takes the sources' messages to a shard, which runs their rules. Any thread. [ADR-0041]
struct SourceRouter: SourceHost {
    private static let maxMessagesPerTick = 1024

    let rules: RuleDistributor
    let sinks: SinkRuntime
    let reporter: SourceReporter
    /// Its leader subscribes. Nil for a node without one, which has no cluster either.
    let log: SharedRowLog?
    /// Tells a node without a cluster from others.
    let nodeInstance: UInt32
    /// For the disk.
    let reads: any TaskQueue
    let logger: Logger

    var hasPeers: Bool { log?.conditions.contains(.hasPeers) == true }

    var instance: UInt32? {
        guard !rules.shards.isEmpty, log.map({ $0.leadership != nil }) ?? true else { return nil }
        let cluster = log?.clusterID ?? 0
        return cluster == 0 ? nodeInstance : UInt32(truncatingIfNeeded: cluster)
    }

    func take(_ messages: SourceMessages, done: @escaping @Sendable (SourceOutcome) -> Void) {
        let (shards, leadership) = (rules.shards, log.map(\.leadership) ?? 0)
        guard !shards.isEmpty else { return done(.postponed) }
        // Always the same one, which keeps a source's rows in order.
        shards[Int(stableHash(text: messages.sourceID) % UInt64(shards.count))].execute { shard in
            let test = {
                let set = shard.rules.sets.bySource[messages.sourceID]
                return shard.admission.obstacle(to: shard.admission.demand(of: set), of: .init(set))
            }
            shard.admission.request(test) { isAdmitted in
                // Another node may have become the subscriber while these waited for their turn.
                guard isAdmitted, leadership == log.map(\.leadership) ?? 0 else { return done(.postponed) }
                Self.run(messages, on: shard, leadership: leadership, done)
            }
        }
    }

    func backlogAge(ofAction id: String) -> Int64? {
        guard let status = sinks.sink(id)?.status(), status.clusterRows != 0 else { return nil }
        return status.oldestAge.map { $0.nanoseconds / 1_000_000 } ?? .max
    }

    func report(_ report: SourceReport, source id: String) { reporter.report(report, source: id) }

    func loadSession(_ key: String, done: @escaping @Sendable ([UInt8]) -> Void) {
        reads.async { done(log.flatMap { SourceSessions($0).load(key) } ?? []) }
    }

    func saveSession(_ record: [UInt8], as key: String) {
        guard let log else { return }
        SourceSessions(log).save(record, of: key) { isCommitted in
            if !isCommitted { logger.warning("Cannot record a source's session; its loss may not be reported.") }
        }
    }

    private static func run(
        _ messages: SourceMessages, on shard: Shard, leadership: Int?,
        _ done: @escaping @Sendable (SourceOutcome) -> Void
    ) {
        let stage = shard.rules
        let admission = shard.admission
        guard let set = stage.sets.bySource[messages.sourceID], !set.refusesMessages else { return done(.postponed) }
        shard.pipeline.publishEvents()
        let event = SourceEvent(messages, time: shard.runtime)
        if messages.followsGap { shard.payloads.noteGap(inSource: event.sender) }
        let end = min(messages.count, maxMessagesPerTick)
        var count = 0
        var bytes = 0
        var effects: StorageEffect = []
        let isTwoWay = !messages.returnTopics.isEmpty
        stage.echoes.returnTopics = messages.returnTopics
        repeat {
            stage.window.evaluateBacklog()
            stage.presence.beginResults(of: leadership, now: stage.context.uptimeNanoseconds)
            while count < end, bytes < admission.maxStepBytes, !shard.pipeline.hasDeferred {
                let packet = messages[count]
                if isTwoWay { stage.echoes.topic = packet.topic }
                bytes += run(packet, event, set, on: shard, &effects) + PublishAdmission.rowOverhead
                count += 1
            }
            stage.presence.endResults()
            let derived = shard.pipeline.publishDeferred(after: effects)
            // They all stem from the last message.
            if isTwoWay { stage.window.evaluateBacklog() }
            stage.echoes.topic = nil
            admission.charge(derived.obstacle, to: .init(set))
            effects.formUnion(derived.storage)
            stage.pending.awaitCommit(replicated: set.requiresReplication)
            guard !effects.contains(.refused) else { return done(.unknown) }
            if bytes >= admission.maxStepBytes {
                admission.endStep()
                bytes = 0
            }
        } while count < end && admission.obstacle(to: admission.demand(of: set), of: .init(set)) == nil
        stage.handOver()
        guard let commits = shard.commits else { return done(.committed(count)) }
        commits.whenCommitted(effects) { [count] in done($0 ? .committed(count) : .unknown) }
    }

    /// - Returns: the payload's size.
    private static func run(
        _ packet: PublishView, _ event: SourceEvent, _ set: RuleSetRunner, on shard: Shard,
        _ effects: inout StorageEffect
    ) -> Int {
        let message = MessageView(
            topic: packet.topic, properties: packet.properties, payload: packet.payload,
            traits: MessageTraits(
                receivedAt: event.receivedAt, publisherID: 0, qos: packet.qos.rawValue, isRetained: packet.isRetained),
            id: shard.context.nextMessageID(), publisher: nil)
        event.message = (packet, message.id)
        event.definitions = .undefined
        if shard.routes.followsBirths, SparkplugTopic(packet.topic) != nil,
            case let route = shard.routes.route(for: packet.topic).takeUnretainedValue(), route.needsBirths
        {
            let aliases = shard.payloads.checkAndResolveAliases(of: message, on: route, source: event.sender)
            event.definitions = aliases.definitions
            effects.formUnion(aliases.storage)
        }
        shard.rules.evaluator.run(
            set, event: event, kind: .message, message: message, clientID: event.sender, topic: packet.topic)
        return packet.payload.count
    }
}
