import Buffers
import Glibc
import Sessions
import Storage
import Testing

/// A ``SessionMachine`` in a temporary directory, with segments so small that they are compacted.
final class TestMachine {
    private(set) var machine: SessionMachine
    private var directory: String

    init() throws {
        let directory = try Self.makeDirectory()
        machine = try Self.open(directory)
        self.directory = directory
    }

    deinit {
        machine.store.close()
        Self.remove(directory)
    }

    func apply(_ entry: [UInt8]) throws { try entry.withUnsafeBytes { try machine.apply($0) } }

    /// Loses what is not committed.
    func reopen() throws {
        machine.store.close()
        machine = try Self.open(directory)
    }

    /// Goes on from a copy of the other one's store.
    func replace(byCopyOf other: TestMachine) throws {
        var bytes: [UInt8] = []
        try StoreCopy(of: other.machine.store).send { bytes += $0 }
        let copy = try Self.makeDirectory()
        var rest = bytes[...]
        try StoreCopy.receive(into: copy, makeRoom: { _ in }) { buffer in
            rest.prefix(buffer.count).withUnsafeBytes { buffer.copyMemory(from: $0) }
            rest = rest.dropFirst(buffer.count)
        }
        #expect(rest.isEmpty)
        machine.store.close()
        Self.remove(directory)
        directory = copy
        machine = try Self.open(copy)
    }

    /// A session's messages as the store has them.
    func bodies(of session: SessionState) throws -> [String] {
        guard let queue = session.stored else { return [] }
        var bodies: [String] = []
        try SessionExport.forEachMessage(in: queue, of: machine.store) { message in
            var input = StoredReader(message.body)
            if QueueNote(rawValue: message.note).isExtended { _ = QueueTarget(&input) }
            bodies.append(String(decoding: input.rest, as: UTF8.self))
        }
        return bodies
    }

    private static func open(_ directory: String) throws -> SessionMachine {
        var options = StoreOptions(directory: directory)
        options.log.hasAtomicCommits = true
        options.log.segmentBytes = 16384
        options.log.reserveBytes = 0
        let (store, report) = try DurableStore.open(options)
        #expect(report.findings.isEmpty)
        return try SessionMachine(store: store, lineage: 1)
    }

    private static func makeDirectory() throws -> String {
        var template = Array("/tmp/sluice-sessions-XXXXXX".utf8CString)
        let path = template.withUnsafeMutableBufferPointer { buffer in
            buffer.baseAddress.flatMap { mkdtemp($0) }.map { String(cString: $0) }
        }
        return try #require(path)
    }

    private static func remove(_ directory: String) {
        for name in SystemFiles().list(directory) ?? [] { unlink(directory + "/" + name) }
        rmdir(directory)
    }
}

func encodeBatch(run: UInt64, number: UInt64, _ commands: [UInt8]) -> [UInt8] {
    commands.withUnsafeBytes { LogEntry.batch(run: run, number: number, commands: $0).encoded }
}
