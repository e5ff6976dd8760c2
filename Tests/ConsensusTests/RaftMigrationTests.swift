import Buffers
import Consensus
import Foundation
import Migrations
import Storage
import Synchronization
import Testing

/// The Raft directory of releases 0.1 to 0.3. `make check-released` opens real ones.
@Suite("Migration of Raft directories") struct RaftMigrationTests {
    private static let members = OutputBuffer.encode { buffer in
        buffer.append(1)
        for word in [1, 1] as [UInt64] { buffer.append(littleEndian: word) }
        buffer.append("node1\0\u{1}")
    }

    private static func words(_ words: UInt64...) -> [UInt8] { words.flatMap { withUnsafeBytes(of: $0, Array.init) } }

    private static func crc(_ bytes: [UInt8]) -> UInt64 {
        var crc: UInt32 = 0
        for byte in bytes {
            crc ^= UInt32(byte) << 24
            for _ in 0..<8 { crc = crc >> 31 == 1 ? crc << 1 ^ 0x04C1_1DB7 : crc << 1 }
        }
        return UInt64(crc)
    }

    /// Entry 1 names the members, and each later one has its index as a command. A batch of one of those has 56 bytes.
    private static func segment(_ indexes: ClosedRange<UInt64>) -> [UInt8] {
        words(1)
            + indexes.flatMap { index in
                let data = index == 1 ? members : words(1 | 1 << 32, 8 | index << 32, 0)
                let header = words(1, 2, (index == 1 ? 3 : 1) | UInt64(data.count) << 32)
                return words(crc(header) | crc(data) << 32) + header + data
            }
    }

    /// A killed member with 40 entries.
    private func released(in cluster: TestCluster, _ edit: (inout [String: [UInt8]]) -> Void = { _ in }) throws {
        let zeros = [UInt8](repeating: 0, count: 4096)
        var files = [
            "metadata1": Self.words(1, 3, 2, 1), "metadata2": Self.words(1, 2, 1, 0),
            "0000000000000001-0000000000000010": Self.segment(1...10),
            "0000000000000011-0000000000000020": Self.segment(11...22),
            "open-9": Self.segment(21...30) + zeros, "open-10": Self.segment(31...40) + zeros, "open-11": zeros,
        ]
        edit(&files)
        let folder = cluster.directory(1) + "/meta/log"
        if access(cluster.directory(1), F_OK) == 0 { try FileManager.default.removeItem(atPath: cluster.directory(1)) }
        try FileManager.default.createDirectory(atPath: folder, withIntermediateDirectories: true)
        for (name, bytes) in files { try Data(bytes).write(to: URL(fileURLWithPath: "\(folder)/\(name)")) }
    }

    private func upgrade(_ cluster: TestCluster) throws {
        try RaftMigration(cluster.configuration(1)).run()
        try cluster.start(1)
    }

    @Test func `A conversion that is killed at any step loses nothing`() throws {
        let cluster = TestCluster()
        var steps = 0
        var hasFinished = false
        while !hasFinished {
            try released(in: cluster)
            var configuration = cluster.configuration(1)
            let files = DyingFiles(after: steps)
            configuration.files = files
            let node = RaftNode(configuration, machine: HashMachine(), transport: nil)
            let outcome = Result {
                try RaftMigration(configuration).run()
                try node.start()
            }
            hasFinished = !files.isDead
            if hasFinished { try outcome.get() }
            node.stop()
            let folders = try FileManager.default.contentsOfDirectory(atPath: cluster.directory(1) + "/meta")
            #expect(
                !folders.contains("log") || !folders.contains("raft"), "0.3 would run on a log that no longer counts")
            // As 0.3 does when it is started in between.
            mkdir(cluster.directory(1) + "/meta/log", 0o700)
            try upgrade(cluster)
            #expect(cluster[1]?.machine.state.numbers == Set(2...40), "killed after \(steps) steps")
            #expect(cluster[1]?.node.status.term ?? 0 > 2)
            #expect(access(cluster.directory(1) + "/meta/log", F_OK) != 0)
            cluster.stop(1)
            steps += 1
        }
        #expect(steps > 20)
    }

    @Test func `A torn last write is dropped`() throws {
        let cluster = TestCluster()
        try released(in: cluster) { $0["open-10"]?[8 + 9 * 56 + 44] ^= 1 }
        try RaftMigration(cluster.configuration(1)).run()
        let inspection = try RaftDirectory.inspect(cluster.configuration(1))
        #expect(inspection.term == 2 && inspection.lastIndex == 39 && inspection.members.map(\.name) == ["node1"])
    }

    @Test(arguments: ["0000000000000011-0000000000000020", "open-9", "metadata1"])
    func `A damaged file refuses the start by its name, and stays`(name: String) throws {
        let cluster = TestCluster()
        try released(in: cluster) { $0[name]?[name == "metadata1" ? 0 : 100] ^= 4 }
        let error = #expect(throws: ConsensusStartError.self) { try upgrade(cluster) }
        #expect(error?.kind == .damaged && error?.description.contains(name) == true)
        #expect(try FileManager.default.contentsOfDirectory(atPath: cluster.directory(1) + "/meta") == ["log"])
    }

    @Test func `An old log beside a converted one refuses the start, and both stay`() throws {
        let cluster = TestCluster()
        try released(in: cluster)
        let log = cluster.directory(1) + "/meta/log"
        try FileManager.default.copyItem(atPath: log, toPath: cluster.folder + "/backup")
        try upgrade(cluster)
        cluster.stop(1)
        try FileManager.default.moveItem(atPath: cluster.folder + "/backup", toPath: log)
        let error = #expect(throws: ConsensusStartError.self) { try upgrade(cluster) }
        #expect(error?.description.contains("two Raft logs") == true)
        #expect(access(log + "/open-9", F_OK) == 0)
    }

    @Test func `A missing segment refuses the start`() throws {
        let cluster = TestCluster()
        try released(in: cluster) { $0["0000000000000001-0000000000000010"] = nil }
        #expect(#expect(throws: ConsensusStartError.self) { try upgrade(cluster) }?.kind == .entriesMissing)
    }
}

/// The files of a process that is killed after so many changes. Its last write is cut in half.
private final class DyingFiles: FileOperations {
    private let files = SystemFiles()
    private let left: Atomic<Int>

    init(after changes: Int) { left = Atomic(changes) }

    var isDead: Bool { left.load(ordering: .relaxed) < 0 }

    private func change(_ body: () -> Int) -> Int {
        left.subtract(1, ordering: .relaxed).newValue < 0 ? -Int(EIO) : body()
    }

    func write(_ descriptor: Int32, _ vectors: UnsafePointer<iovec>, count: Int, at offset: Int) -> Int {
        if left.load(ordering: .relaxed) == 0 { _ = files.write(descriptor, vectors, count: count / 2, at: offset) }
        return change { files.write(descriptor, vectors, count: count, at: offset) }
    }

    func open(_ path: String, flags: Int32) -> Int32 { Int32(change { Int(files.open(path, flags: flags)) }) }
    func sync(_ descriptor: Int32) -> Int { change { files.sync(descriptor) } }
    func truncate(_ descriptor: Int32, to size: Int) -> Int { change { files.truncate(descriptor, to: size) } }
    func allocate(_ descriptor: Int32, size: Int) -> Int { change { files.allocate(descriptor, size: size) } }
    func remove(_ path: String) -> Int { change { files.remove(path) } }
    func rename(_ path: String, to newPath: String) -> Int { change { files.rename(path, to: newPath) } }
    func makeDirectory(_ path: String) -> Int { change { files.makeDirectory(path) } }
    func syncDirectory(_ path: String) -> Int { change { files.syncDirectory(path) } }

    func read(_ descriptor: Int32, into buffer: UnsafeMutableRawBufferPointer, at offset: Int) -> Int {
        files.read(descriptor, into: buffer, at: offset)
    }

    func close(_ descriptor: Int32) { files.close(descriptor) }
    func size(_ descriptor: Int32) -> Int { files.size(descriptor) }
    func exists(_ path: String) -> Bool { files.exists(path) }
    func list(_ directory: String) -> [String]? { files.list(directory) }
    func freeBytes(_ directory: String) -> Int { files.freeBytes(directory) }
    func diskBytes(_ directory: String) -> Int { files.diskBytes(directory) }
    func lock(_ descriptor: Int32) -> Int { files.lock(descriptor) }
}
