/// This role tells what the storage can take at the moment.
protocol StorageStatus: AnyObject {
    /// While this is true, a QoS 1 or 2 message is refused before anybody has it.
    /// - Parameter route: nil for a delayed message.
    func refuses(on route: Route?, qos: UInt8, isRetained: Bool, hasPayload: Bool, beginsFlow: Bool) -> Bool
    /// While this is true, messages are stored, and no other node can have taken this one's work over.
    var isWritable: Bool { get }
    /// See ``NodeState/admission``.
    var acceptsClients: Bool { get }
    /// While this is true, other nodes may have a client's session.
    var hasPeers: Bool { get }
}
