import Access
import Buffers
import Listeners
import MQTTCodec

struct AwaitedAnswers: OptionSet {
    let rawValue: UInt8
    static let decision = AwaitedAnswers(rawValue: 1)
    static let nodes = AwaitedAnswers(rawValue: 2)
    static let room = AwaitedAnswers(rawValue: 4)
}

/// One network connection: bytes → packets → what they ask for. Confined to its shard's thread.
///
/// The packet handlers stand in the extensions, one file a concern. PUBLISH and its acknowledgements are read in place;
/// everything else is decoded into values.
final class Connection: Hashable, TransportDelegate {
    enum Phase {
        case awaitingConnect
        /// Somebody else is asked who the client is; nothing is read meanwhile.
        case authenticating
        /// The client has to answer a challenge with an AUTH before it is let in.
        case exchanging
        /// The session is on its way from another shard; nothing is read meanwhile.
        case awaitingSession
        case connected
        case closed
    }

    /// Held, since a constant costs no counting of references where it is used. The shard's list, which holds the connection, is emptied
    /// at the latest when its thread has ended.
    let shard: Shard
    /// Set once, by the transport that made the connection.
    var transport: Transport
    /// Bytes that the client has not taken, from which on messages wait in its session.
    var highWaterMark: Int
    /// Bytes that the client has not taken, from which on nothing more is read from it: messages and answers to it.
    var answerLimit: Int { highWaterMark + shard.settings.maxPacketSize + 64 * 1024 }
    /// Milliseconds; `.max` for none.
    let sendTimeout: Int64
    let endpoints: Endpoints
    let listener: ListenerContext
    var phase = Phase.awaitingConnect
    var version = ProtocolVersion.v5
    /// See ``ConnectPacket/isBridge``.
    var isBridge = false
    var connect: ConnectPacket?
    /// Its CONNECT is being handled, and what follows it will be read by whoever has read that.
    var isConnecting = false
    var hasAssignedClientID = false
    /// What the client's DISCONNECT brought.
    var disconnectProperties = Properties()
    var session: Session? {
        didSet { uncountedSession = session.map { Unmanaged.passUnretained($0) } }
    }
    /// The same for the message path.
    private(set) var uncountedSession: Unmanaged<Session>?
    var connectedAt: Int64 = 0
    var received = ConnectionTraffic()
    var sent = ConnectionTraffic()

    // Who the client is and what it may do: `Connection+Access.swift`.
    var access: ClientAccess?
    var decisions: ConnectionDecisions?
    var allowedPublishes = AllowedPublishes()
    /// What others have been asked; nothing is read meanwhile.
    private(set) var awaited: AwaitedAnswers = []
    /// Somebody else is asked whether the packet at the front may be.
    var isAwaitingDecision: Bool {
        get { awaited.contains(.decision) }
        set { if newValue { awaited.insert(.decision) } else { awaited.remove(.decision) } }
    }
    /// Other nodes are asked whether somebody has the exclusive filters that the client wants.
    var isAwaitingNodes: Bool {
        get { awaited.contains(.nodes) }
        set { if newValue { awaited.insert(.nodes) } else { awaited.remove(.nodes) } }
    }
    /// The message at the front is for a link, or the log, that takes nothing more just now.
    var isAwaitingRoom: Bool {
        get { awaited.contains(.room) }
        set { if newValue { awaited.insert(.room) } else { awaited.remove(.room) } }
    }
    /// Monotonic milliseconds: when the client's credentials end, and when an authentication is given up.
    var credentialsEndAt: Int64 = .max
    var authenticationEndsAt: Int64 = .max
    /// Nil for a client that named no Authentication Method.
    var authentication: EnhancedAuthentication?

    // What was agreed in CONNECT and CONNACK.
    var keepAliveLimit: Int64 = 0
    var receiveMaximum = 0
    /// QoS 2 messages that may wait for their PUBREL, as CONNACK said.
    var receiveLimit = 0
    var maximumPacketSize = Int.max
    /// Aliases that the client lets us set; 0 before version 5.0.
    var outboundAliasMaximum = 0
    /// Made with the first message that gets one.
    var outboundAliases: OutboundAliases?
    /// Alias → topic, as the client set them. [MQTT-3.3.2-7]
    var inboundAliases: [UInt16: [UInt8]] = [:]
    var inboundAliasBytes = 0
    /// What the topics of all of a client's aliases may take: 65,535 of the longest topics would be 4 GiB.
    static let maximumAliasBytes = 4 * 1024 * 1024

    // Bytes.
    var out: OutputBuffer? {
        didSet { uncountedOut = out.map { Unmanaged.passUnretained($0) } }
    }
    /// The same for the message path.
    private(set) var uncountedOut: Unmanaged<OutputBuffer>?
    /// Something that was written since the last tick waits for the log.
    var isHeld = false
    /// The first of the shard's holds that it waits for.
    var heldSince: UInt64 = 0
    /// Buffers that wait for the log, and their bytes: all that is written meanwhile goes behind them.
    var heldCount = 0
    var heldBytes = 0
    var pending: OutputBuffer?
    /// There when the transport has ended, and what it has brought is still being read.
    var lastBytes: LastBytes?
    var released: OutputBuffer?
    var isDirty = false
    var isPausedByPressure = false
    /// A full sink is among the causes of that.
    var waitsForSink = false
    /// What waits is looked at again in a moment: see ``Shard/awaitsReunion(_:_:_:)``.
    var isLookedAtAgain = false
    /// Not read from until the client has taken its answers.
    var isPausedByBacklog = false
    /// Not read from until its rates allow it; ``limiter`` knows when.
    var isPausedByRate = false
    let limiter: ReceiveLimiter?
    var closesAfterFlush = false
    /// Has been told why it has to go.
    var hasReason = false
    /// Monotonic milliseconds at which the last whole packet came.
    var lastReceived: Int64
    let acceptedAt: Int64
    /// What had been sent when unacknowledged messages were last looked at.
    var retryMark: UInt64 = 0
    /// Monotonic milliseconds at which the client last took something, while it is behind.
    var lastTaken: Int64 = 0
    var isStalled = false
    /// Where the shard's wheel holds this connection.
    var wheelPlace: (slot: Int, position: Int)?

    /// - Parameter acceptedAt: monotonic milliseconds from which the time for its CONNECT runs, where that is not now.
    init(shard: Shard, transport: Transport, endpoints: Endpoints, listener: ListenerContext, acceptedAt: Int64? = nil)
    {
        self.shard = shard
        self.transport = transport
        self.endpoints = endpoints
        self.listener = listener
        highWaterMark = listener.highWaterMark
        sendTimeout = listener.sendTimeout
        limiter = listener.makeLimiter(now: shard.now)
        lastReceived = shard.now
        self.acceptedAt = acceptedAt ?? shard.now
        shard.connections.insert(self)
        shard.keepAlive.add(self, at: self.acceptedAt + shard.settings.idleTimeout)
    }

    deinit { allowedPublishes.deallocate() }

    static func == (a: Connection, b: Connection) -> Bool { a === b }
    func hash(into hasher: inout Hasher) { hasher.combine(ObjectIdentifier(self)) }

    var isV5: Bool { version == .v5 }
}
