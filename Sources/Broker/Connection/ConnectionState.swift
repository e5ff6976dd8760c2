/// Where a connection is in its life.
enum ConnectionState: UInt8 {
    case awaitingConnect
    /// An authenticator is asked who the client is, or the node is not ready to ask. Nothing is read.
    case authenticating
    /// The client has to answer a challenge with AUTH.
    case awaitingAuth
    /// The session is moving here from another shard or node, or its subscriptions are authorized. Nothing is read.
    case awaitingSession
    case connected
    /// The remaining output is written, and then the transport is closed.
    case closing
    /// The same, and the output tells the client why, so the client gets time to read it.
    case lingering
    case closed

    /// No more packets are read or written.
    @inline(__always)
    var hasEnded: Bool { rawValue >= Self.closing.rawValue }

    @inline(__always)
    var readsPackets: Bool { self == .connected || self == .awaitingConnect || self == .awaitingAuth }

    /// Its CONNECT has been read, and not answered.
    var awaitsConnack: Bool { self == .authenticating || self == .awaitingAuth || self == .awaitingSession }

    func canBecome(_ next: ConnectionState) -> Bool {
        switch next {
        case .awaitingConnect, .authenticating, .awaitingAuth: rawValue <= Self.awaitingAuth.rawValue
        case .awaitingSession: self == .awaitingConnect
        case .connected: self == .awaitingSession
        case .closing, .lingering: !hasEnded
        case .closed: true
        }
    }
}

/// Why a connection's transport is not read.
struct PauseReasons: OptionSet {
    let rawValue: UInt16

    /// An authorizer is asked about the current packet.
    static let authorization = PauseReasons(rawValue: 1 << 0)
    /// Other nodes are asked for exclusive filters.
    static let exclusiveClaim = PauseReasons(rawValue: 1 << 1)
    /// The current message is for a link, a WAL or a session log that has no room.
    static let noRoom = PauseReasons(rawValue: 1 << 2)
    /// The client exceeds a rate limit.
    static let rateLimit = PauseReasons(rawValue: 1 << 3)
    /// A shard or link cannot keep up with its messages.
    static let congestion = PauseReasons(rawValue: 1 << 4)
    /// A sink of its messages' rules cannot keep up.
    static let fullSink = PauseReasons(rawValue: 1 << 5)
    /// The client does not read its responses.
    static let backlog = PauseReasons(rawValue: 1 << 6)
    /// Its last packet has caused a broadcast, and the session log is busy with those.
    static let broadcast = PauseReasons(rawValue: 1 << 7)
    /// The acknowledgement of its last message waits for queued broadcasts.
    static let queuedBroadcast = PauseReasons(rawValue: 1 << 8)
    /// The current message is for a sink that is far beyond its bound.
    static let overfullSink = PauseReasons(rawValue: 1 << 9)

    /// The current packet is parsed again when reading resumes.
    @inline(__always)
    static var repeatsPacket: PauseReasons {
        PauseReasons(rawValue: authorization.rawValue | noRoom.rawValue | overfullSink.rawValue)
    }

    /// Bytes that have been received are not parsed either. For the other reasons, they still are.
    @inline(__always)
    static var stopsParsing: PauseReasons {
        PauseReasons(
            rawValue: repeatsPacket.rawValue | exclusiveClaim.rawValue | rateLimit.rawValue | broadcast.rawValue
                | queuedBroadcast.rawValue)
    }

    @inline(__always)
    func containsAny(of other: PauseReasons) -> Bool { rawValue & other.rawValue != 0 }
}
