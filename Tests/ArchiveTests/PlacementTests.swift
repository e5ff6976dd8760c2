import Archive
import Buffers
import Foundation
import Testing

/// Files of a cluster as entries alone.
private struct ModelCluster {
    /// By node, and by file name.
    var disks: [String: [String: FileEntry]] = [:]
    var leaving: Set<String> = []
    var copies: Int? = 2
    /// The nodes that have never run the archive.
    var uninformed: Set<String> = []
    /// By node, the number of cores that it still believes in.
    var staleCores: [String: Int] = [:]

    static func entry(_ number: Int, of origin: String, isCopy: Bool) throws -> FileEntry {
        let time = SampleArchive.start + Int64(number)
        let name = "flow/date=2027-01-\(15 + number % 3)/node=\(origin)/20270115T080000Z-\(number)"
        let line = "\"2 100 0 1 \(time) \(time) \(isCopy ? 1 : 0) \(name)\""
        return try JSONDecoder().decode(FileEntry.self, from: Data(line.utf8))
    }

    func report(of node: String) -> NodeReport {
        var report = NodeReport(
            node: node, instance: node, cluster: "1", isCore: node.hasPrefix("c"), time: SampleArchive.start)
        var state = ArchiveState()
        state.configuredCopies = copies
        report.archives = uninformed.contains(node) ? [:] : ["flow": state]
        let cores = staleCores[node] ?? disks.keys.count { $0.hasPrefix("c") }
        report.defaultCopies = CopyCount.standard(voters: cores)
        report.isLeaving = leaving.contains(node)
        report.setFiles((disks[node] ?? [:]).values.sorted { $0.name < $1.name })
        return report
    }

    func holders(of name: ArchiveFileName) -> Int { disks.values.count { $0[name.description] != nil } }

    /// All nodes plan at once. Replicants know only the cores.
    /// - Returns: whether anything has changed.
    mutating func round() throws -> Bool {
        let reports = disks.keys.sorted().map(report)
        var hasChanged = false
        for own in reports {
            let peers = reports.filter { $0.node != own.node && ($0.isCore || own.isCore) }.map { CopyPlanner.Peer($0) }
            let plan = CopyPlanner(own: own, peers: peers, coreCount: reports.count(where: \.isCore)).plan(own.files)
            for send in plan.sends {
                #expect(send.target.hasPrefix("c"))
                disks[send.target]?[send.entry.name.description] = try Self.entry(
                    send.entry.name.number, of: send.entry.name.node, isCopy: true)
            }
            for entry in plan.surplus { disks[own.node]?[entry.name.description] = nil }
            hasChanged = hasChanged || !plan.sends.isEmpty || !plan.surplus.isEmpty
        }
        return hasChanged
    }

    /// Cores and a replicant, each with files of three days.
    static func writing(cores: Int, copies: Int? = nil) throws -> ModelCluster {
        var cluster = ModelCluster(copies: copies)
        for node in (1...cores).map({ "c\($0)" }) + ["r1"] {
            let entries = try (1...3).map { try entry($0, of: node, isCopy: false) }
            cluster.disks[node] = Dictionary(uniqueKeysWithValues: entries.map { ($0.name.description, $0) })
        }
        return cluster
    }

    /// - Returns: the numbers of holders that the files have once nothing is sent or deleted.
    mutating func settle() throws -> Set<Int> {
        var rounds = 0
        while try round() {
            rounds += 1
            try #require(rounds < 4, "copies are sent and deleted without end")
        }
        return Set(disks.values.flatMap(\.values).map { holders(of: $0.name) })
    }
}

@Suite struct ArchivePlacementTests {
    @Test(arguments: 1...6)
    func `files get their copies after each loss or return, and a query takes each once`(seed: UInt64) throws {
        var random = SplitMix64(seed: seed)
        var cluster = ModelCluster(
            disks: ["c1": [:], "c2": [:], "c3": [:], "c4": [:], "r1": [:]], copies: 2 + Int(seed % 2))
        var names: [ArchiveFileName] = []
        var down: (node: String, disk: [String: FileEntry])?
        for number in 1...25 {
            let node = try #require(cluster.disks.keys.sorted().randomElement(using: &random))
            switch Int.random(in: 0..<4, using: &random) {
            case 0: cluster.disks[node] = [:]
            case 1:
                if let (node, disk) = down.take() {
                    cluster.disks[node] = disk
                } else {
                    down = cluster.disks.removeValue(forKey: node).map { (node, $0) }
                }
            default:
                let entry = try ModelCluster.entry(number, of: node, isCopy: false)
                cluster.disks[node]?[entry.name.description] = entry
                names.append(entry.name)
            }
            var rounds = 0
            while try cluster.round() {
                rounds += 1
                try #require(rounds < 4 && names.allSatisfy { cluster.holders(of: $0) > 0 })
            }
            #expect(names.allSatisfy { cluster.holders(of: $0) == cluster.copies }, "step \(number)")
            let plan = QueryPlan(reports: cluster.disks.keys.map(cluster.report), objects: [], reader: "c1")
            #expect(plan.scopes.values.flatMap(\.files).sorted() == names.sorted())
        }
    }

    @Test func `the default number of copies follows the cores as they join and leave`() throws {
        var cluster = try ModelCluster.writing(cores: 3)
        var counts = [try cluster.settle()]
        for number in 4...7 {
            cluster.disks["c\(number)"] = [:]
            counts.append(try cluster.settle())
        }
        for number in (4...7).reversed() {
            cluster.disks["c\(number)"] = nil
            counts.append(try cluster.settle())
        }
        #expect(counts == [[2], [2], [3], [3], [4], [3], [3], [2], [2]])
    }

    @Test(arguments: [1, 2, 4])
    func `configured copies hold, also on cores that have never run the archive`(copies: Int) throws {
        var cluster = try ModelCluster.writing(cores: 3, copies: copies)
        cluster.uninformed = ["c4", "c5"]
        for node in cluster.uninformed { cluster.disks[node] = [:] }
        #expect(try cluster.settle() == [copies])
        cluster.disks["c1"] = [:]
        #expect(try cluster.settle() == [copies])
    }

    @Test(arguments: [3, 7])
    func `a node that counts other cores causes no endless copying`(cores: Int) throws {
        var cluster = try ModelCluster.writing(cores: 5)
        cluster.staleCores = ["c2": cores]
        #expect(try cluster.settle().count == 2)
        cluster.staleCores = [:]
        #expect(try cluster.settle() == [3])
    }

    @Test(arguments: [(2, nil), (1, 1), (3, 3)] as [(Int, Int?)])
    func `a state of 0.3 with 2 copies has the default`(stored: Int, configured: Int?) throws {
        let archive = try SampleArchive()
        let directory = archive.store.directory(of: "flow")
        try SmallFile.replace(directory + "/.state", with: Array("copies=\(stored)\n".utf8))
        #expect(try ArchiveState(in: directory).configuredCopies == configured)
        for copies in [2, nil] {
            try RetentionRun(archive: "flow", store: archive.store, policy: .init(), copies: copies, upload: nil).end()
            let sent = try JSONEncoder().encode(ArchiveState(in: directory))
            #expect(try JSONDecoder().decode(ArchiveState.self, from: sent).configuredCopies == copies)
            #expect(String(decoding: sent, as: UTF8.self).contains(#""copies":2"#))
        }
    }

    @Test func `a leaving node hands over its files even with one copy`() throws {
        let entry = try ModelCluster.entry(1, of: "c1", isCopy: false)
        var cluster = ModelCluster(disks: ["c1": [entry.name.description: entry], "c2": [:]], copies: 1)
        #expect(try !cluster.round())
        cluster.leaving = ["c1"]
        while try cluster.round() {}
        #expect(cluster.disks["c2"]?.count == 1)
    }

    @Test func `a plan names the files that no node has, and the time since a crash`() throws {
        let (lost, copied) = (
            try ModelCluster.entry(3, of: "c1", isCopy: false), try ModelCluster.entry(6, of: "c1", isCopy: false)
        )
        let cluster = ModelCluster(disks: [
            "c1": [lost.name.description: lost, copied.name.description: copied],
            "c2": [copied.name.description: try ModelCluster.entry(6, of: "c1", isCopy: true)],
        ])
        func gaps(isFinal: Bool, until: Int64? = nil, isDeleted: Bool = false) -> [ArchiveGap.Cause] {
            var (absent, filter) = (cluster.report(of: "c1"), ArchiveFilter())
            absent.isFinal = isFinal
            filter.until = until
            var plan = QueryPlan(reports: [cluster.report(of: "c2")], objects: [], reader: "c2")
            plan.findGaps(of: [absent], in: filter) { _, _, _, _ in isDeleted }
            return plan.gaps.map(\.cause)
        }
        #expect(gaps(isFinal: false) == [.noCopy, .notHandedOver])
        #expect(gaps(isFinal: true) == [.noCopy])
        #expect(gaps(isFinal: true, isDeleted: true) == [])
        #expect(gaps(isFinal: false, until: SampleArchive.start) == [])
    }

    @Test(arguments: [
        "../date=2027-01-15/node=a/x-1", "flow/date=2027-01-15/node=../x-1", "flow/date=../../../a/node=a/x-1",
        "flow/date=2027-01-15/node=a/..-1",
    ])
    func `a file name from another node stays below its folder`(text: String) {
        #expect(ArchiveFileName(text)?.description.split(separator: "/").contains { $0.hasPrefix(".") } != true)
    }
}
