import Buffers
import Consensus
import Foundation
import Glibc
import TestSupport
import Testing

/// What disks, backups and operators do to a member's files. A start may be refused, with the file's name; it may never be one that
/// misses what was acknowledged.
@Suite("Storage faults", .serialized) struct StorageFaultTests {
    /// More faults for each file: `SLUICE_FAULTS=200`.
    private static let faults = ProcessInfo.processInfo.environment["SLUICE_FAULTS"].flatMap { Int($0) } ?? 4
    private static let seed = ProcessInfo.processInfo.environment["SLUICE_SEED"].flatMap { UInt64($0) }

    private enum Fault: CustomStringConvertible {
        case flip(Int, UInt8)
        case truncate(Int)
        case remove

        static func random(_ size: Int, _ generator: inout SplitMix64) -> Fault {
            switch UInt8.random(in: 0..<8, using: &generator) {
            case 0: .remove
            case 1, 2: .truncate(Int.random(in: 0..<max(size, 1), using: &generator))
            default:
                // Half of the flips hit the first records.
                .flip(
                    Int.random(
                        in: 0..<max(1, Bool.random(using: &generator) ? size : min(size, 4096)), using: &generator),
                    1 << UInt8.random(in: 0..<8, using: &generator))
            }
        }

        func strike(_ path: String) {
            switch self {
            case .remove: unlink(path)
            case .truncate(let size): Glibc.truncate(path, off_t(size))
            case .flip(let offset, let bit):
                let descriptor = open(path, O_RDWR)
                defer { close(descriptor) }
                var byte: UInt8 = 0
                guard pread(descriptor, &byte, 1, off_t(offset)) == 1 else { return }
                byte ^= bit
                pwrite(descriptor, &byte, 1, off_t(offset))
            }
        }

        var description: String {
            switch self {
            case .flip(let offset, let bit): "bit \(bit) of byte \(offset) flipped"
            case .truncate(let size): "cut to \(size) bytes"
            case .remove: "removed"
            }
        }
    }

    /// The files of a lone member as they are when its process is killed.
    private func killed(_ cluster: TestCluster, entries: Int) async throws -> (image: String, state: HashMachine.State)
    {
        try cluster.start(1, bootstraps: true)
        #expect(await eventually { cluster.leader != nil })
        for number in 0..<entries { _ = try await cluster.propose([UInt8(number & 0xFF), UInt8(number >> 8)]).get() }
        let status = try #require(cluster[1]).node.status
        #expect(await eventually { cluster.cachedIndex(1) == status.appliedIndex }, "the cache follows")
        let image = cluster.folder + "/image"
        let copied = await eventually {
            // A snapshot's temporary file may disappear meanwhile.
            try? FileManager.default.removeItem(atPath: image)
            return (try? FileManager.default.copyItem(atPath: cluster.directory(1), toPath: image)) != nil
        }
        #expect(copied, "the files can be copied")
        let state = try #require(cluster[1]).machine.state
        cluster.stop(1)
        return (image, state)
    }

    @Test(arguments: [20, 97])
    func `Whatever is wrong with a file, no start misses an acknowledged entry`(entries: Int) async throws {
        let cluster = TestCluster()
        let (image, state) = try await killed(cluster, entries: entries)
        let seed = Self.seed ?? TestSize.seed
        var generator = SplitMix64(seed: seed)
        let files = try FileManager.default.subpathsOfDirectory(atPath: image).sorted()
            .filter { path in
                (try? URL(fileURLWithPath: "\(image)/\(path)").resourceValues(forKeys: [.isRegularFileKey]))?
                    .isRegularFile == true
            }
        #expect(files.count >= 5)
        var refused = 0
        for file in files {
            let size = (try FileManager.default.attributesOfItem(atPath: "\(image)/\(file)")[.size] as? Int) ?? 0
            for _ in 0..<Self.faults {
                let fault = Fault.random(size, &generator)
                let what: Comment = "\(file): \(fault); SLUICE_SEED=\(seed)"
                try FileManager.default.removeItem(atPath: cluster.directory(1))
                try FileManager.default.copyItem(atPath: image, toPath: cluster.directory(1))
                fault.strike("\(cluster.directory(1))/\(file)")
                do {
                    try cluster.start(1, bootstraps: true)
                    #expect(await eventually { cluster.leader != nil }, what)
                    #expect(cluster[1]?.machine.state == state, what)
                    cluster.stop(1)
                } catch let error as ConsensusStartError {
                    refused += 1
                    #expect(error.kind != .unusable, "\(what): \(error)")
                }
            }
        }
        #expect(refused > 0)
    }

    @Test func `A member restored from an old backup gets back what it had acknowledged`() async throws {
        let cluster = try await TestCluster.make(3)
        let victim = try #require([1, 2, 3].first { cluster[$0]?.node.status.state != .leader }) as UInt64
        for number in 0..<20 { _ = try await cluster.propose([1, UInt8(number)]).get() }
        cluster.stop(victim)
        let backup = cluster.folder + "/backup"
        try FileManager.default.copyItem(atPath: cluster.directory(victim), toPath: backup)
        try cluster.start(victim)
        #expect(await eventually { cluster[victim]?.machine.state.count == 20 })
        for number in 0..<8 { _ = try await cluster.propose([2, UInt8(number)]).get() }
        #expect(await eventually { cluster[victim]?.machine.state.count == 28 })
        cluster.stop(victim)
        try FileManager.default.removeItem(atPath: cluster.directory(victim))
        try FileManager.default.moveItem(atPath: backup, toPath: cluster.directory(victim))
        try cluster.start(victim)
        #expect(await eventually { cluster[victim]?.machine.state.count == 28 && cluster.agree })
        #expect(
            await eventually {
                cluster.leader?.status.members.filter { $0.role == .voter }.count == 3
            }, "it votes again")
    }

    @Test func `A full disk keeps a follower back, and no longer than it is full`() throws {
        let group = try ScriptedGroup(voters: 2)
        guard let disk = SmallDisk(group.directory(3)) else { return }
        defer {
            group.members[3]?.node.stop()
            disk.unmount()
        }
        try group.start(3)
        try group.change(.add(id: 3, name: "node3"), on: 1)
        try group.change(.assign(id: 3, role: .voter), on: 1)
        func applied(_ id: UInt64) -> HashMachine.State? { group.members[id]?.machine.state }
        disk.fill()
        for count in UInt64(1)...60 {
            group.members[1]?.node.propose([UInt8](repeating: 7, count: 32_768)) { _ in }
            try group.run { applied(1)?.count == count }
        }
        #expect(try #require(applied(3)).count < 60, "it has no room for all of them")
        disk.clear()
        try group.run { applied(2) == applied(1) && applied(3) == applied(1) }
    }

    @Test func `A leader whose disk is full loses nothing that it acknowledged, though it is started again`()
        async throws
    {
        let cluster = TestCluster()
        // The log alone: the cache of the state must not get ahead of it.
        guard let disk = SmallDisk(cluster.directory(1) + "/meta/raft") else { return }
        defer {
            cluster.end()
            disk.unmount()
        }
        try await cluster.grow(to: 3)
        #expect(cluster[1]?.node.status.state == .leader)
        disk.fill()
        var acknowledged: UInt64 = 0
        for _ in 0..<60 {
            if case .success = await cluster.propose([UInt8](repeating: 8, count: 32_768)) { acknowledged += 1 }
        }
        #expect(acknowledged > 0)
        cluster.stop(1)
        #expect(await eventually { cluster.leader != nil })
        disk.clear()
        try cluster.start(1)
        #expect(
            await eventually { cluster.running.allSatisfy { $0.machine.state.count >= acknowledged } && cluster.agree })
        guard case .success = await cluster.propose([9]) else {
            Issue.record("the cluster takes no change any more")
            return
        }
    }
}

/// A file system of 4 MiB in memory. Nil, with a word, where mounting is not allowed.
private struct SmallDisk {
    private let path: String
    private var ballast: String { "\(path)/ballast" }

    init?(_ path: String) {
        self.path = path
        do { try FileManager.default.createDirectory(atPath: path, withIntermediateDirectories: true) } catch {
            return nil
        }
        guard mount("tmpfs", path, "tmpfs", 0, "size=4m") == 0 else {
            print("skipped: no small disk can be mounted here: \(String(cString: strerror(errno)))")
            return nil
        }
    }

    func fill() {
        let descriptor = open(ballast, O_CREAT | O_WRONLY, 0o600)
        let block = [UInt8](repeating: 0, count: 4096)
        while write(descriptor, block, block.count) > 0 {}
        close(descriptor)
    }

    func clear() { unlink(ballast) }

    func unmount() { umount2(path, Int32(MNT_DETACH)) }
}
