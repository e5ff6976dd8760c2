import Buffers
import Mesh

/// A node, as this one reaches it.
enum Endpoint: Hashable, Sendable {
    case local
    case peer(slot: Int)
}

/// Carries messages between the nodes' clients and the leader, over the mesh or within the process. Thread-safe.
protocol Postbox: AnyObject, Sendable {
    /// Takes the buffer over. Messages to one endpoint arrive in order until its link goes down.
    func send(_ message: OutputBuffer, to endpoint: Endpoint)
    /// Bytes that the endpoint has not handled yet.
    func backlog(of endpoint: Endpoint) -> Int
    /// Runs a task on the mesh's thread, which has to wake anyway for what the task sends.
    /// - Parameter deadline: monotonic milliseconds.
    func schedule(at deadline: Int64, _ task: @escaping @Sendable () -> Void)
    /// The other nodes that are up.
    var peers: [MeshPeer] { get }
}
