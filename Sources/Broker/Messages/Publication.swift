/// What an operation did to the WAL or the session log.
struct StorageEffect: OptionSet {
    let rawValue: UInt8

    /// Something is on its way to a commit, so the acknowledgement has to wait.
    static let written = StorageEffect(rawValue: 1)
    /// Something could not be stored.
    static let refused = StorageEffect(rawValue: 2)
    /// Some of it is in the session log.
    static let logged = StorageEffect(rawValue: 4)
    /// The refusal is for lack of room, so a later attempt may succeed.
    static let noRoom = StorageEffect(rawValue: 8)
    /// A message is for many persistent sessions.
    static let broadcast = StorageEffect(rawValue: 16)
    /// Some of it is in the shard's queue of broadcasts, and is committed with a later tick.
    static let queued = StorageEffect(rawValue: 32)

    var refusalReason: String {
        contains(.noRoom)
            ? "the session log or the disk is full or too far behind; run sluice ctl alarms activated"
            : "the message is too large, or the disk has failed"
    }
}

/// The state of one message on its way through the publish pipeline. It lives on the publisher's stack.
struct Publication {
    /// The message's one heap copy, if a receiver has needed it.
    private(set) var sharedCopy: Message?
    var storage: StorageEffect = []
    /// It is set once a session on this shard has taken the message, or has counted its own drop of it.
    var isTaken = false

    /// - Parameter message: the heap copy, if there is one already.
    @inline(__always)
    init(_ message: Message? = nil) { sharedCopy = message }

    /// The heap copy that all receivers share, made on first use.
    @inline(__always)
    mutating func copy(of message: MessageView) -> Message {
        let copy = sharedCopy ?? Message.make(copying: message)
        sharedCopy = copy
        return copy
    }
}
