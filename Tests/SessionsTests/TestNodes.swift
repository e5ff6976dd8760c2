import Buffers
import Sessions
import Testing

/// A machine with the nodes 1, 2 and 3. Each entry is committed, and the machine's consistency is checked after it.
final class TestNodes {
    let target: TestMachine
    private let recorder = EventRecorder()
    /// Owns the bytes that commands point to.
    private var buffers: [OutputBuffer] = []

    init() throws {
        target = try TestMachine()
        for run: UInt64 in 1...3 { try apply(.register(Registration(run: run, name: "n\(run)"))) }
    }

    var machine: SessionMachine { target.machine }
    /// Those of the last entry.
    var events: [EventRecorder.Event] { recorder.events }

    func apply(_ entry: LogEntry) throws { try apply(encoded: entry.encoded) }

    /// - Parameter number: nil for the node's next one.
    func send(_ commands: Command..., from run: UInt64 = 1, number: UInt64? = nil) throws {
        let next = (machine.nodes[run]?.registration.confirmed ?? 0) + 1
        let bytes = commands.flatMap { OutputBuffer.encode($0.append) }
        try apply(encoded: encodeBatch(run: run, number: number ?? next, bytes))
    }

    /// Sends the commands of a session's holder.
    func send(for session: SessionState, _ command: (_ epoch: UInt64) -> Command) throws {
        try send(command(session.epoch), from: session.run)
    }

    /// The client's session that has not ended.
    func session(_ client: String = "c") throws -> SessionState {
        try #require(machine.sessions.first { $0.client == Array(client.utf8) && $0.endReason == nil })
    }

    func bodies(_ client: String = "c") throws -> [String] { try target.bodies(of: session(client)) }

    /// Creates a persistent session of the user 1, with a QoS 2 subscription. It is offline unless `change` says otherwise.
    @discardableResult
    func connect(
        _ client: String = "c", at run: UInt64 = 1, filter: String = "t",
        _ change: (inout SessionStatus) -> Void = { _ in }
    ) throws -> SessionState {
        try send(attach(client), from: run)
        let session = try session(client)
        var status = session.status
        status.isPersistent = true
        change(&status)
        try send(
            .update(epoch: session.epoch, status, record: [1]),
            .subscribe(epoch: session.epoch, StoredSubscription(filter: Array(filter.utf8), qos: 2)), from: run)
        return session
    }

    func attach(_ client: String = "c", _ change: (inout Attach) -> Void = { _ in }) -> Command {
        var attach = Attach(client: Array(client.utf8), owner: [1], shard: 0)
        change(&attach)
        return .attach(attach)
    }

    func takeOver(_ session: SessionState, at run: UInt64) throws {
        let client = String(decoding: session.client, as: UTF8.self)
        try send(attach(client) { ($0.epoch, $0.isForced) = (session.epoch, true) }, from: run)
    }

    /// A QoS 1 message. The first character of its body is its topic.
    func publish(_ body: String, _ change: (inout Publish) -> Void = { _ in }) -> Command {
        var publish = Publish(body: bytes(body), topic: 0..<1, client: 0..<0, qos: 1)
        change(&publish)
        return .publish(publish)
    }

    func bytes(_ text: String) -> Bytes {
        let buffer = OutputBuffer()
        buffer.append(Array(text.utf8))
        buffers.append(buffer)
        return buffer.bytes
    }

    private func apply(encoded entry: [UInt8]) throws {
        recorder.events = []
        machine.observer = recorder
        try target.apply(entry)
        try machine.commit()
        try target.checkConsistency()
    }
}
