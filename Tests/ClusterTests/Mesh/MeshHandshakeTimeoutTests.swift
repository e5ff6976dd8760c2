import Buffers
import ClusterSimulation
import Logging
import Mesh
import NIOCore
import Synchronization
import Testing

/// On simulated sockets, whose clock the test moves.
struct MeshHandshakeTimeoutTests {
    /// Sends the handshake's first message, and no other.
    private final class StalledClient: MeshSocketDelegate {
        private(set) var isAnswered = false
        private(set) var isClosed = false
        let mayRead = true

        func connected(_ socket: any MeshSocket) {
            socket.write(ByteBuffer(bytes: [0, 38] + Array("SLM1".utf8) + [1, 1] + [UInt8](repeating: 0, count: 32)))
        }

        func connectFailed(_ reason: String, isRefused: Bool) { Issue.record("\(reason)") }
        func secured(fingerprint: [UInt8]?) {}
        func received(_ buffer: inout ByteBuffer) { isAnswered = true }
        func readComplete() {}
        func writabilityChanged() {}
        func disconnected(_ reason: String, isError: Bool) { isClosed = true }
    }

    private final class Reasons: Sendable {
        let all = Mutex<[String]>([])
    }

    /// Records the reasons of warnings.
    private struct Recorder: LogHandler {
        let reasons: Reasons
        var metadata: Logger.Metadata = [:]
        var logLevel = Logger.Level.warning

        subscript(metadataKey key: String) -> Logger.Metadata.Value? {
            get { metadata[key] }
            set { metadata[key] = newValue }
        }

        func log(event: LogEvent) {
            let reason = event.metadata?["reason"]?.description ?? ""
            reasons.all.withLock { $0.append(reason) }
        }
    }

    @Test func `A client that stops in the handshake is closed after its time, and no earlier`() throws {
        let network = SimulatedTCP(seed: 1)
        let server = network.makeProcess(host: "server", runtime: SystemRuntime())
        let dialer = network.makeProcess(host: "dialer", runtime: SystemRuntime())
        var options = try server.meshOptions(name: "n1@server", nodeID: 1)
        options.handshakeMilliseconds = 200
        let reasons = Reasons()
        let logger = Logger(label: "mesh-test") { _ in Recorder(reasons: reasons) }
        let mesh = TCPMesh(options, sockets: server, runtime: SystemRuntime(), logger: logger)
        try mesh.start()
        defer { for process in [server, dialer] { process.shutDown() } }
        func run(until end: Int64) {
            while network.now < end {
                network.advance(to: network.now + 1)
                server.poll()
                dialer.poll()
            }
        }
        let client = StalledClient()
        dialer.connect(
            to: MeshAddress(host: "server", port: SimulatedSockets.port), timeout: .seconds(1), delegate: client)
        run(until: 199)
        #expect(client.isAnswered && !client.isClosed)
        run(until: 220)
        #expect(client.isClosed && mesh.counters.refused.timedOut == 1)
        let logged = reasons.all.withLock { $0 }
        #expect(logged == ["the handshake timed out"])
    }
}
