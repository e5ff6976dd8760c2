package import Dispatcher
import RuleEngine
import Sinks

/// Gives archived messages to a rule or to a sink, as if they had just been published. Subscribers do not see them.
package struct MessageReplayer: Sendable {
    package struct Original: Sendable {
        package var draft: MessageInjector.Draft
        /// 32 hexadecimal digits.
        package var id = ""
        /// Milliseconds since 1970.
        package var receivedAt: Int64 = 0
        package var clientID = ""
        package var username: String?
        package var peerHost = ""

        package init(_ draft: MessageInjector.Draft) { self.draft = draft }
    }

    package enum Target: Sendable {
        case rule(id: String)
        /// It gets what `SELECT *` gives.
        case sink(SinkHandle)
        /// Every rule, except those that archive or have state.
        case allRules

        fileprivate var producer: PublishAdmission.Producer {
            if case .rule(let id) = self { .replay(ruleID: id) } else { .replay(ruleID: nil) }
        }
    }

    /// Milliseconds for which one request waits for its turn.
    private static let maxWait: Int64 = 5000
    private static let everything = CompiledRule.compile(sql: "SELECT * FROM \"#\"", id: "replay").rule

    private let node: BrokerNode

    package init(_ node: BrokerNode) { self.node = node }

    /// The bytes that the fullest sink behind the target takes.
    package func room(_ target: Target) -> Int {
        guard case .sink(let worker) = target else {
            return rules(target).flatMap(\.workers).map(\.roomForReplay).min() ?? .max
        }
        return worker.roomForReplay
    }

    /// Whether the next messages may be replayed. Blocks until it is the replay's turn, or for some seconds.
    package func isAdmitted(_ target: Target) -> Bool {
        guard let shard = node.shards.first else { return true }
        let republishes = rules(target).flatMap(\.actions).contains {
            if case .republish = $0.unguarded { true } else { false }
        }
        guard republishes else { return true }
        let call = ShardCall<Bool>(on: shard) { shard, finish in
            let admission = shard.admission
            admission.request(
                until: shard.context.now + Self.maxWait,
                { admission.obstacle(to: admission.demand(), of: target.producer) }, answer: finish)
        }
        // The caller asks again.
        return (try? call.wait(milliseconds: 10_000)) ?? false
    }

    /// Whether the target is an enabled rule without state, or a sink, that does not write to an archive.
    package func isValid(_ target: Target) -> Bool {
        switch target {
        case .sink(let worker): worker.type != ArchiveSink.typeName
        case .rule: !rules(target).isEmpty
        case .allRules: true
        }
    }

    /// Blocks; not for a shard's thread.
    package func replay(_ messages: [Original], to target: Target) throws(ShardTimeout) {
        guard let shard = node.shards.first else { throw ShardTimeout(shard: 0) }
        let rules = rules(target)
        try ShardCall(
            on: shard,
            returning: { shard in
                shard.pipeline.publishEvents()
                for original in messages {
                    let message = Self.message(original, on: shard)
                    withExtendedLifetime(message) {
                        if case .sink(let worker) = target, let everything = Self.everything {
                            shard.rules.replayer.replay(message.view, selectedBy: everything, to: worker)
                        }
                        shard.rules.replayer.replay(
                            message.view, through: rules.filter { $0.takes(topic: message.view.topic) })
                    }
                }
                shard.admission.charge(shard.pipeline.publishDeferred().obstacle, to: target.producer)
                shard.rules.handOver()
            }
        ).wait(milliseconds: 10_000)
    }

    private func rules(_ target: Target) -> [InstalledRule] {
        node.activeRules.rules.filter { rule in
            guard rule.isEnabled, !rule.workers.contains(where: { $0.type == ArchiveSink.typeName }) else {
                return false
            }
            // Its state would take them for new messages.
            guard rule.state == nil else { return false }
            return switch target {
            case .rule(let id): rule.id == id
            case .allRules: true
            case .sink: false
            }
        }
    }

    private static func message(_ original: Original, on shard: Shard) -> Message {
        let publisher = Publisher(
            clientID: original.clientID, username: original.username, peerHost: original.peerHost, peerName: "")
        let id = UInt64(original.id.prefix(16), radix: 16).flatMap { high in
            UInt64(original.id.dropFirst(16), radix: 16).map { MessageID(high: high, low: $0) }
        }
        return MessageInjector.makeMessage(
            original.draft, by: publisher, id: id, receivedAt: original.receivedAt, on: shard)
    }
}
