import MQTTCodec
import Topics

/// Turns the filter and the properties of a SUBSCRIBE into a ``StreamSubscription``. Confined to its shard.
final class StreamResolver {
    /// Their positions are stored in the session's record, which is written whole.
    private static let maxSubscriptions = 100
    private static let maxFilterBytes = 8192

    private let source: StreamAccess

    init(source: StreamAccess) {
        self.source = source
    }

    /// The topics that a subscription asks for, as its client sees them. The client needs the right to subscribe to them.
    func topicFilter(of filter: StreamFilter, in session: Session) -> String {
        if let topics = filter.filter { return topics }
        // A trigger names topics with their mountpoints.
        guard session.mountpoint.isEmpty, let name = filter.name,
            let triggers = source.service()?.topics(of: name), triggers.count == 1
        else { return "#" }
        return triggers[0]
    }

    /// - Parameter topicFilter: see ``topicFilter(of:in:)``.
    /// - Returns: nil if the filter is not one of a stream.
    func resolve(_ text: String, topicFilter: String, properties: Properties, in session: Session)
        throws(StreamRefusal) -> StreamSubscription?
    {
        guard let filter = StreamFilter(text) else { return nil }
        func property(_ name: String) -> String? { properties.userProperties.first { $0.name == name }?.value }
        let offset = filter.offset ?? property("stream-offset") ?? property("$stream.start-from")
        let stream: StreamSubscription
        // Many clients repeat their SUBSCRIBE on each connection, which must not take them back to its offset.
        if let known = session.subscriptions[ByteString(text)]?.stream, known.filter == topicFilter,
            offset == nil || known.isResumed && offset == known.offset
        {
            stream = known
            stream.isResumed = false
        } else {
            try checkLimits(of: text, in: session)
            stream = try locate(filter, topicFilter, offset: offset ?? "latest", in: session)
        }
        stream.wantsNotices = property("stream-notices") == "true"
        return stream
    }

    /// Those that differ only in the offset of `$s/<offset>/<filter>`. A session would otherwise collect one on each connection,
    /// and get each message from all of them.
    func subscriptions(replacedBy new: Subscription) -> [Subscription] {
        guard StreamFilter(new.filter)?.offset != nil else { return [] }
        return (new.session.streams?.feeds ?? []).map(\.subscription).filter {
            $0 !== new && StreamFilter($0.filter)?.offset != nil && $0.stream?.filter == new.stream?.filter
        }
    }

    private func checkLimits(of filter: String, in session: Session) throws(StreamRefusal) {
        guard filter.utf8.count <= Self.maxFilterBytes else { throw .invalidFilter }
        guard session.streamCount < Self.maxSubscriptions || session.subscriptions[ByteString(filter)]?.stream != nil
        else { throw .tooManySubscriptions(limit: Self.maxSubscriptions) }
    }

    private func locate(_ filter: StreamFilter, _ topicFilter: String, offset: String, in session: Session)
        throws(StreamRefusal) -> StreamSubscription
    {
        guard filter.name != nil || filter.filter != nil, Subscription.topicFilter(of: topicFilter) == topicFilter,
            let mounted = source.mount(topicFilter, session.publisher)
        else { throw .invalidFilter }
        guard let service = source.service() else { throw .unknownStream }
        let start = try service.locate(filter.name, filter: mounted, offset: offset)
        return StreamSubscription(name: start.stream, filter: topicFilter, offset: offset, cursor: start.cursor)
    }
}
