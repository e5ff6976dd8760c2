import MQTTCodec

/// Reads the archives that clients may subscribe to. Shards call it, so no call waits for a file or another node.
/// [ADR-0075]
package protocol StreamService: Sendable {
    /// The filters of the messages that a stream records; nil if there is no such stream.
    func topics(of stream: String) -> [String]?

    /// Finds a subscription's stream, and turns its offset into a cursor.
    /// - Parameters:
    ///   - stream: nil for the one that records the filter.
    ///   - offset: as the client has written it.
    func locate(_ stream: String?, filter: String, offset: String) throws(StreamRefusal) -> (
        stream: String, cursor: String
    )

    /// - Parameter receive: gets the events in their order, on any thread. They stop when enough are unreleased.
    func open(_ request: StreamRequest, receive: @escaping @Sendable ([StreamEvent]) -> Void) throws(StreamRefusal)
        -> any StreamReading
}

package struct StreamRequest: Sendable {
    package let stream: String
    /// With the client's mountpoint.
    package let filter: String
    package let cursor: String
    /// The client whose messages are left out, for No Local.
    package var excludedClient: String?
}

/// Why a subscription to a stream is refused. The description is the SUBACK's Reason String.
package enum StreamRefusal: Error, Equatable, CustomStringConvertible {
    case invalidFilter
    case unknownStream
    case notRecorded
    case severalStreams
    case invalidOffset
    case foreignCursor
    case tooManyReaders(limit: Int)
    case tooManySubscriptions(limit: Int)
    case unavailable

    var reasonCode: ReasonCode {
        switch self {
        case .invalidFilter, .unknownStream, .notRecorded, .severalStreams: .topicFilterInvalid
        case .invalidOffset, .foreignCursor: .implementationSpecificError
        case .tooManyReaders, .tooManySubscriptions, .unavailable: .quotaExceeded
        }
    }

    package var description: String {
        switch self {
        case .invalidFilter: "Write $stream/<name>/<filter> or $s/<offset>/<filter>, with an ordinary topic filter."
        case .unknownStream: "There is no such stream. Check its name, and set stream: true in the archive."
        case .notRecorded: "No stream records this filter. Set stream: true in an archive whose trigger covers it."
        case .severalStreams: "Several streams each record a part of this filter. Subscribe to the parts separately."
        case .invalidOffset:
            "The offset must be earliest, latest, Unix microseconds (16 digits), a duration such as -1h, an RFC 3339 time or a cursor."
        case .foreignCursor: "The cursor belongs to another stream or filter."
        case .tooManyReaders(let limit): "The stream has \(limit) readers on this node, which is its max_readers."
        case .tooManySubscriptions(let limit): "A session may have \(limit) subscriptions to streams."
        case .unavailable: "The node cannot take the subscription at the moment. Try again."
        }
    }
}
