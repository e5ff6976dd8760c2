import Buffers
import Sessions

/// A persistent session's subscription to a stream, with the position that its client has acknowledged.
struct StoredStream {
    private let subscription: StoredSubscription
    private let name: String
    private let filter: String
    private let offset: String
    private let cursor: String
    private let wantsNotices: Bool

    /// Nil for an ordinary subscription.
    init?(_ subscription: Subscription) {
        guard let stream = subscription.stream else { return nil }
        self.subscription = StoredSubscription(subscription)
        name = stream.name
        filter = stream.filter
        offset = stream.offset
        cursor = stream.position.cursor
        wantsNotices = stream.wantsNotices
    }

    init(_ reader: inout StoredReader) {
        subscription = StoredSubscription(&reader)
        name = reader.text()
        filter = reader.text()
        offset = reader.text()
        cursor = reader.text()
        wantsNotices = reader.flag()
    }

    func append(to buffer: OutputBuffer) {
        subscription.append(to: buffer)
        for text in [name, filter, offset, cursor] { buffer.append(counted: text) }
        buffer.append(flag: wantsNotices)
    }

    func makeSubscription(of session: Session) -> Subscription {
        let stream = StreamSubscription(name: name, filter: filter, offset: offset, cursor: cursor)
        stream.wantsNotices = wantsNotices
        return subscription.makeSubscription(of: session, stream: stream)
    }
}
