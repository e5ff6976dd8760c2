import Access
import Archive
package import Broker
import Buffers
package import Logging
import Synchronization
import Topics

/// A node's streams: finds the one that a subscription means, and starts its shared reader. Any thread. [ADR-0075]
package final class StreamHub: StreamService {
    private struct State {
        var tails: [String: StreamTail] = [:]
        /// Of all tails that have not been joined yet.
        var threads: [ObjectIdentifier: NamedThread] = [:]
        var endedThreads: [NamedThread] = []
        var isStopped = false
    }

    private let source: any StreamSource
    private let lines: LogThrottle
    private let state = Mutex(State())

    package init(source: any StreamSource, logger: Logger) {
        self.source = source
        lines = LogThrottle(logger)
    }

    package func topics(of stream: String) -> [String]? { source.streams.first { $0.name == stream }?.topics }

    package func locate(_ name: String?, filter: String, offset: String) throws(StreamRefusal) -> (
        stream: String, cursor: String
    ) {
        let streams = source.streams.filter { name ?? $0.name == $0.name }
        guard name == nil || !streams.isEmpty else { throw .unknownStream }
        switch StreamOffset(offset, now: source.now) {
        case .cursor(let cursor):
            guard let stream = streams.first(where: { cursor.suits(stream: $0.name, filter: filter) }) else {
                throw .foreignCursor
            }
            return (stream.name, offset)
        case .time(let time):
            let stream = try Self.name(name, orThatOf: filter, among: streams)
            return (stream, StreamCursor(stream: stream, since: time).text)
        case nil: throw .invalidOffset
        }
    }

    private static func name(_ name: String?, orThatOf filter: String, among streams: [StreamDefinition])
        throws(StreamRefusal) -> String
    {
        if let name = name ?? streams.first(where: { FilterRelation.cover($0.topics, filter) })?.name { return name }
        let partial = streams.filter { $0.topics.contains { FilterRelation.overlap($0, filter) } }
        guard partial.count == 1 else { throw partial.isEmpty ? .notRecorded : .severalStreams }
        return partial[0].name
    }

    package func open(_ request: StreamRequest, receive: @escaping @Sendable ([StreamEvent]) -> Void)
        throws(StreamRefusal) -> any StreamReading
    {
        guard let stream = source.streams.first(where: { $0.name == request.stream }) else { throw .unknownStream }
        guard let cursor = StreamCursor(request.cursor) else { throw .invalidOffset }
        return try state.withLock { state throws(StreamRefusal) in
            while true {
                let tail =
                    if let running = state.tails[stream.name] { running } else {
                        try startTail(of: stream.name, &state)
                    }
                let added = try tail.add(
                    request, from: cursor, stream: stream, receive: receive)
                if let added { return added }
                state.tails[stream.name] = nil
            }
        }
    }

    private func startTail(of name: String, _ state: inout State) throws(StreamRefusal) -> StreamTail {
        guard !state.isStopped else { throw .unavailable }
        for thread in exchange(&state.endedThreads, with: []) { thread.join() }
        let tail = StreamTail(name, source: source, lines: lines)
        state.threads[ObjectIdentifier(tail)] = try NamedThread(
            "stream-tail", orThrow: { _ in StreamRefusal.unavailable }
        ) {
            [self] in
            tail.run()
            self.state.withLock { state in
                if state.tails[name] === tail { state.tails[name] = nil }
                if let thread = state.threads.removeValue(forKey: ObjectIdentifier(tail)) {
                    state.endedThreads.append(thread)
                }
            }
        }
        state.tails[name] = tail
        return tail
    }

    /// Ends all subscriptions, and waits for the shared readers.
    package func stop() {
        let threads = state.withLock { state in
            state.isStopped = true
            for tail in state.tails.values { tail.stop() }
            return exchange(&state.threads, with: [:]).values + exchange(&state.endedThreads, with: [])
        }
        for thread in threads { thread.join() }
    }
}
