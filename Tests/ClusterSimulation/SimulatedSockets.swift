import Buffers
import Glibc
package import Mesh
package import NIOCore

/// One process's sockets and mesh loop on a ``SimulatedTCP``. A process that is not polled is frozen: its kernel still accepts
/// connections and buffers data.
///
/// `@unchecked Sendable`: the simulation's one thread owns it.
package final class SimulatedSockets: MeshSockets, @unchecked Sendable {
    typealias Acceptor = @Sendable ([UInt8]) -> any MeshSocketDelegate

    package static let port = 5370
    static let ephemeralPort = 49_152
    /// Creating a certificate is slow, so all processes share one.
    private static let certificate = Result { () throws(MeshFileError) in
        try MeshCertificate.temporary(name: NodeName("simulation"))
    }

    let host: SimulatedHost
    let network: SimulatedTCP
    let tasks: SimulatedLoop
    private(set) var fingerprint: [UInt8] = []
    private let runtime: any Runtime
    private var listener: (port: Int, accept: Acceptor)?
    private var sockets: [SimulatedSocket] = []
    private var isAlive = true

    init(host: SimulatedHost, network: SimulatedTCP, runtime: any Runtime) {
        self.host = host
        self.network = network
        self.runtime = runtime
        tasks = SimulatedLoop(clock: network)
    }

    /// Options for this process's mesh, with the cookie and the certificate that all processes share.
    package func meshOptions(name: String, nodeID: UInt64) throws(MeshFileError) -> MeshOptions {
        let address = MeshAddress(host: host.name, port: Self.port)
        var options = MeshOptions(
            name: NodeName(name), listen: address, cookie: try MeshCookie("the cookie of all simulated nodes"),
            certificate: try Self.certificate.get(), nodeID: nodeID, version: "0.0.0")
        options.advertised = address.description
        options.incarnation = runtime.random()
        use(options.certificate)
        return options
    }

    // MARK: The process

    package var hasWork: Bool { tasks.hasWork }

    /// Runs the loop's tasks that are due. They may block; a second call does nothing meanwhile.
    package func poll() { tasks.run() }

    /// The kernel closes the sockets, and refuses new connections. No task of the loop runs again.
    package func kill() {
        guard end() else { return }
        for socket in sockets { socket.close() }
    }

    /// Peers hear nothing until the host's next process starts; their connections are reset when they send then.
    package func powerOff() {
        guard end() else { return }
        host.isOn = false
        for socket in sockets { socket.vanish() }
    }

    /// - Returns: whether it was alive.
    private func end() -> Bool {
        guard exchange(&isAlive, with: false) else { return false }
        host.process = nil
        tasks.halt()
        return true
    }

    // MARK: MeshSockets

    package var loop: any EventLoop { tasks }

    package func use(_ certificate: MeshCertificate) { fingerprint = certificate.fingerprint }

    package func listen(
        on address: MeshAddress, accept: @escaping @Sendable ([UInt8]) -> any MeshSocketDelegate
    ) throws -> Int {
        guard listener == nil else { throw IOError(errnoCode: EADDRINUSE, reason: "bind") }
        listener = (address.port, accept)
        return address.port
    }

    package func stopListening() { listener = nil }

    package func connect(to address: MeshAddress, timeout: TimeAmount, delegate: any MeshSocketDelegate) {
        guard isAlive else { return }
        let socket = makeSocket(to: network.host(named: address.host), port: address.port)
        socket.delegate = delegate
        socket.connect(timeout: timeout)
    }

    /// - Throws: `EventLoopError.shutdown` if the process ends first.
    package func wait<Value: Sendable>(for future: EventLoopFuture<Value>) throws -> Value {
        var result: Result<Value, any Error>?
        future.assumeIsolated().whenComplete { result = $0 }
        while true {
            poll()
            if let result { return try result.get() }
            guard isAlive else { throw EventLoopError.shutdown }
            runtime.sleep(milliseconds: 1)
        }
    }

    package func shutDown() {
        tasks.cancelAll()
        kill()
    }

    // MARK: The kernel

    func acceptor(onPort port: Int) -> Acceptor? { listener?.port == port ? listener?.accept : nil }

    func makeSocket(to remote: SimulatedHost, port: Int) -> SimulatedSocket {
        let socket = SimulatedSocket(process: self, remote: remote, port: port)
        sockets.append(socket)
        return socket
    }

    func forget(_ socket: SimulatedSocket) { sockets.removeAll { $0 === socket } }

    func resetConnections(to name: String) {
        for socket in sockets where socket.remote.name == name { socket.reset() }
    }
}
