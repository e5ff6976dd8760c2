/// What the storage can take at the moment.
protocol StorageStatus: AnyObject {
    /// Whether a QoS 1 or 2 message has to be refused, before anybody has it.
    /// - Parameter route: nil for a delayed message.
    func refuses(on route: Route?, qos: UInt8, isRetained: Bool, hasPayload: Bool, beginsFlow: Bool) -> Bool
    /// Whether messages are stored instead of refused, and no other node may have taken this one's work over.
    var isWritable: Bool { get }
    /// See ``NodeState/admission``.
    var acceptsClients: Bool { get }
    /// Whether other nodes may have a client's session.
    var hasPeers: Bool { get }
}
