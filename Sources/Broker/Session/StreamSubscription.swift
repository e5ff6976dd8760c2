/// What a ``Subscription`` to a stream has beyond its filter and options. It outlasts connections.
///
/// `@unchecked Sendable`: the variables belong to the session's shard.
final class StreamSubscription: @unchecked Sendable {
    /// A message stands for its cursor, so that sending makes no string.
    enum Position {
        case cursor(String)
        case after(StreamMessage)

        var cursor: String {
            switch self {
            case .cursor(let cursor): cursor
            case .after(let message): message.cursor
            }
        }
    }

    let name: String
    /// As the client sees its topics: before `rewrite` and the mountpoint.
    let filter: String
    /// As the client has written it.
    let offset: String
    var wantsNotices = false
    /// The client has all messages up to here.
    var position: Position
    /// The session has been resumed, and the client has not repeated its SUBSCRIBE yet.
    var isResumed = false

    init(name: String, filter: String, offset: String, cursor: String) {
        self.name = name
        self.filter = filter
        self.offset = offset
        position = .cursor(cursor)
    }
}
