package import NIOCore

/// The event loop and the encrypted sockets of a mesh: ``SystemSockets`` in the product, simulated ones in tests. The loop's
/// clock is the mesh's clock. [ADR-0035]
package protocol MeshSockets: AnyObject, Sendable {
    var loop: any EventLoop { get }

    /// Presents this certificate from the next connection on.
    func use(_ certificate: MeshCertificate) throws

    /// Blocks until the address is bound.
    /// - Parameter accept: called on the loop for each connection, with the fingerprint of the certificate that it is shown.
    /// - Returns: the bound port.
    func listen(
        on address: MeshAddress, accept: @escaping @Sendable (_ fingerprint: [UInt8]) -> any MeshSocketDelegate
    ) throws -> Int
    /// Blocks until the port is closed.
    func stopListening()

    /// Call it on the loop. The delegate gets either `connected` or `connectFailed`.
    func connect(to address: MeshAddress, timeout: TimeAmount, delegate: any MeshSocketDelegate)

    /// Blocks until a future of the loop is complete. Not for the loop's thread.
    func wait<Value: Sendable>(for future: EventLoopFuture<Value>) throws -> Value
    /// Closes all sockets and ends the loop. Blocks.
    func shutDown()
}

/// One TLS connection. Confined to the loop.
package protocol MeshSocket: AnyObject {
    var remoteAddress: MeshAddress? { get }
    /// False while the send buffer is above its high-water mark. Writes are still accepted then.
    var isWritable: Bool { get }

    func write(_ buffer: ByteBuffer)
    /// Calls back when the kernel has taken all earlier writes, or the connection has failed.
    func whenFlushed(_ body: @escaping () -> Void)
    /// Call it when ``MeshSocketDelegate/mayRead`` has become true.
    func resumeReading()
    /// Discards the writes that the kernel has not taken.
    func close()
}

/// The events of a ``MeshSocket``, which retains its delegate while it is open. Called on the loop.
package protocol MeshSocketDelegate: AnyObject {
    /// TCP is established, and the TLS handshake begins.
    func connected(_ socket: any MeshSocket)
    /// - Parameter isRefused: the host answered that nothing listens on the port.
    func connectFailed(_ reason: String, isRefused: Bool)
    /// The TLS handshake of a dialed connection is complete.
    /// - Parameter fingerprint: of the server's certificate; nil if it sent none.
    func secured(fingerprint: [UInt8]?)

    /// While it is false, the socket stops reading after the data that it has already read.
    var mayRead: Bool { get }
    func received(_ buffer: inout ByteBuffer)
    func readComplete()
    func writabilityChanged()

    /// May be called more than once, also after ``MeshSocket/close()``.
    /// - Parameter isError: TLS has failed. A reset only ends the connection.
    func disconnected(_ reason: String, isError: Bool)
}
