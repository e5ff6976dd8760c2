import MQTTCodec
import Topics

/// Finds the sources that a message on their common connection is for. Pure.
struct SourceRoutes {
    private struct Route {
        let filter: [UInt8]
        /// See ``MQTTSource/subscriptionIdentifier``.
        let identifier: UInt32
        /// The position in the plan.
        let source: Int
    }

    private var current: [Route] = []
    /// The filters that the running sources had before an edit.
    private var former: [Route] = []
    /// The connection has had one source only, which gets all messages.
    private let hasOneSource: Bool

    init(_ sources: [MQTTSessionPlan.Source], former subscriptions: [RecordedSubscription]) {
        hasOneSource = sources.count == 1 && Set(subscriptions.map(\.source)).count <= 1
        for (index, source) in sources.enumerated() where source.isRunning {
            let definition = source.definition
            current.append(
                Route(
                    filter: Array(definition.topics.utf8), identifier: definition.subscriptionIdentifier, source: index)
            )
            for known in subscriptions where known.source == definition.id {
                former.append(
                    Route(filter: Array(MQTTSource.topics(of: known.filter).utf8), identifier: 0, source: index))
            }
        }
    }

    /// - Returns: false if there is none.
    @inline(__always)
    func forEachSource(of message: PublishView, _ body: (Int) -> Void) -> Bool {
        guard !hasOneSource else {
            body(0)
            return true
        }
        let count = current.count { matches($0, message) }
        // A broker may send a copy for each subscription that matches.
        let named = count > 1 ? Self.identifiers(of: message) : []
        let isNamed = current.contains { named.contains($0.identifier) }
        for route in current where (!isNamed || named.contains(route.identifier)) && matches(route, message) {
            body(route.source)
        }
        guard count == 0 else { return true }
        guard let route = former.first(where: { matches($0, message) }) else { return false }
        body(route.source)
        return true
    }

    private func matches(_ route: Route, _ message: PublishView) -> Bool {
        route.filter.withUnsafeBytes { TopicSyntax.matches(filter: $0, topic: message.topic) }
    }

    private static func identifiers(of message: PublishView) -> [UInt32] {
        var identifiers: [UInt32] = []
        PublishView.forEach(message.properties) { identifier, bytes in
            guard identifier == PropertyIdentifier.subscriptionIdentifier.rawValue else { return }
            identifiers.append(bytes.dropFirst().reversed().reduce(0) { $0 << 7 | UInt32($1 & 0x7F) })
        }
        return identifiers
    }
}
