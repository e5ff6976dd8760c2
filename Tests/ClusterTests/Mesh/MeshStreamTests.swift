import Mesh
import Synchronization
import Testing

@Suite("Byte streams between nodes", .timeLimit(.minutes(1))) struct MeshStreamTests {
    private final class Accepted: Sendable {
        let streams = Mutex<[MeshByteStream]>([])
    }

    private let fixture = MeshFixture()
    private let accepted = Accepted()

    private func open(_ node: MeshFixture.Node, to name: NodeName, group: MeshStreamGroup = .store) async
        -> MeshByteStream?
    {
        await answer { node.mesh.openStream(to: name, group: group, connected: $0) }
    }

    private func pair() async throws -> (MeshFixture.Node, MeshFixture.Node) {
        let (n1, n2) = (try fixture.node("n1@h"), try fixture.node("n2@h"))
        n2.mesh.acceptStreams(group: .store) { [accepted] stream in accepted.streams.withLock { $0.append(stream) } }
        try await fixture.join(n1, n2)
        return (n1, n2)
    }

    private func connect(_ n1: MeshFixture.Node, _ n2: MeshFixture.Node) async throws -> (
        here: MeshByteStream, there: MeshByteStream
    ) {
        let here = try #require(await open(n1, to: n2.options.name))
        try await eventually("it is accepted") { accepted.streams.withLock { !$0.isEmpty } }
        return (here, accepted.streams.withLock { $0.removeFirst() })
    }

    /// Nil at the end of the stream.
    private func read(_ stream: MeshByteStream) -> [UInt8]? {
        var buffer = [UInt8](repeating: 0, count: 1 << 20)
        return buffer.withUnsafeMutableBytes { stream.read(into: $0) }.map { Array(buffer[..<$0]) }
    }

    private func write(_ bytes: [UInt8], to stream: MeshByteStream) -> Int? { bytes.withUnsafeBytes(stream.write) }

    @Test func `A stream carries bytes both ways, and either end's close ends the other`() async throws {
        let (n1, n2) = try await pair()
        let (here, there) = try await connect(n1, n2)
        for (from, to, bytes) in [(here, there, [1, 2] as [UInt8]), (there, here, [3, 4, 5])] {
            #expect(write(bytes, to: from) == bytes.count)
            var received: [UInt8] = []
            try await eventually("the bytes arrive") {
                received += read(to) ?? []
                return received == bytes
            }
        }
        here.close()
        try await eventually("the other end is closed") { read(there) == nil }
        #expect(write([1], to: here) == nil && write([1], to: there) == nil)
    }

    @Test func `A reader that stands still stops the writer at a bound, and a close loses nothing`() async throws {
        let (n1, n2) = try await pair()
        let (here, there) = try await connect(n1, n2)
        let chunk = [UInt8](repeating: 5, count: 64 * 1024)
        var written = 0
        var stalls = 0
        while stalls < 100 {
            let count = try #require(write(chunk, to: there))
            written += count
            stalls = count > 0 ? 0 : stalls + 1
            if count == 0 { try await Task.sleep(for: .milliseconds(2)) }
            try #require(written < 24 << 20, "nothing stops the writer")
        }
        there.close()
        var received = 0
        try await eventually("the stream ends") {
            guard let bytes = read(here) else { return true }
            received += bytes.count
            return false
        }
        #expect(received == written)
    }

    @Test func `Streams of unserved groups, of non-members and to unknown nodes are refused`() async throws {
        let (n1, n2) = try await pair()
        #expect(await open(n1, to: n2.options.name, group: .meta) == nil)
        let outsider = try fixture.node("n9@h")
        outsider.mesh.setPeers([n2.member])
        #expect(await open(outsider, to: n2.options.name) == nil)
        #expect(await open(n1, to: NodeName("nobody@h")) == nil)
    }

    @Test func `Streams of a blocked or removed node are closed`() async throws {
        let (n1, n2) = try await pair()
        let first = try await connect(n1, n2).here
        n1.mesh.block([n2.options.name])
        try await eventually("it ends") { read(first) == nil }
        #expect(await open(n1, to: n2.options.name) == nil)
        n1.mesh.unblock()
        let second = try await connect(n1, n2).here
        n2.mesh.setPeers([], removed: [n1.options.nodeID])
        try await eventually("it ends") { read(second) == nil }
    }
}
