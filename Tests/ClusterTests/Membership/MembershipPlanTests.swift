import Buffers
import Consensus
import Foundation
import Membership
import Mesh
import TestSupport
import Testing

@Suite("Nodes come and go") struct MembershipPlanTests {
    private static let folder = URL(fileURLWithPath: #filePath).deletingLastPathComponent().deletingLastPathComponent()
        .deletingLastPathComponent().appendingPathComponent("Cases/Cluster/membership")

    private static let files = (try? FileManager.default.contentsOfDirectory(atPath: folder.path))?.sorted() ?? []

    /// One command per line; the first is `found NAME`. `quiet` before a command hides its steps.
    private static func run(_ script: String) -> String {
        var cluster = PaperCluster(founder: "n1")
        var output: [String] = []
        var stepsUntilCrash: Int?
        for line in script.split(separator: "\n") {
            let words = line.split(separator: " ").map(String.init).filter { $0 != "quiet" }
            let names = words.dropFirst().filter { $0.last?.isNumber == true }
            switch words[0] {
            case "found": cluster = PaperCluster(founder: words[1])
            case "join":
                for name in names {
                    cluster.join(
                        name, role: words.contains("replicant") ? .replicant : .core,
                        level: words.contains("old") ? ClusterFeatures.oldestSupported : ClusterFeatures.level)
                }
            case "leave": for name in names { cluster.leave(name) }
            case "force-leave": cluster.leave(words[1], isForced: true, mayBeAlive: words.contains("--live"))
            case "wipe": cluster.ids[words[1]] = nil
            case "stop": cluster.down.formUnion(names)
            case "start": cluster.down.subtract(names)
            case "slow": cluster.slow = Set(names)
            case "copying": cluster.copying = Set(names)
            case "leader-dies-after": stepsUntilCrash = Int(words[1])
            case "status": cluster.show()
            default: cluster.output.append("unknown command")
            }
            while cluster.step() {
                stepsUntilCrash = stepsUntilCrash.map { $0 - 1 }
                guard stepsUntilCrash == 0, let meta = cluster.groups[.meta] else { continue }
                cluster.output.append("  the leader dies")
                cluster.down.formUnion(meta.members.filter { $0.id == meta.leaderID }.map(\.name))
            }
            cluster.expireRequests()
            let lines = exchange(&cluster.output, with: [])
            output += ["> \(line)"] + lines.filter { !line.hasPrefix("quiet") || !$0.hasPrefix("  ") }
        }
        return output.joined(separator: "\n") + "\n"
    }

    @Test func `There are scenarios`() { #expect(Self.files.count >= 6) }

    /// UPDATE_CASES=1 rewrites the files; read the difference.
    @Test(arguments: files) func `A scenario goes as it is written`(_ file: String) throws {
        let url = Self.folder.appendingPathComponent(file)
        let text = try String(contentsOf: url, encoding: .utf8)
        let parts = text.split(separator: "----\n", maxSplits: 1, omittingEmptySubsequences: false)
        let output = Self.run(String(parts[0]))
        if ProcessInfo.processInfo.environment["UPDATE_CASES"] != nil {
            try Data("\(parts[0])----\n\(output)".utf8).write(to: url)
            return
        }
        #expect(output == (parts.count > 1 ? String(parts[1]) : ""))
    }

    @Test(arguments: 1...TestSize.count(8, full: 40) as ClosedRange<UInt64>)
    func `Joins and leaves in any order keep a quorum and a complete store, and come to an end`(seed: UInt64) throws {
        var random = SplitMix64(seed: seed)
        var cluster = PaperCluster(founder: "n1")
        while cluster.step() {}
        let names = (1...9).map { "n\($0)" }
        for _ in 0..<400 {
            let name = names.randomElement(using: &random)!
            switch Int.random(in: 0..<12, using: &random) {
            case 0 where !cluster.state.isMember(name) && !cluster.requests.contains { $0.name == name }:
                cluster.ids[name] = nil
                cluster.copying.insert(name)
                cluster.join(name)
            case 1 where cluster.state.isMember(name) && !cluster.requests.contains { $0.name == name }:
                cluster.leave(name)
            case 2: cluster.slow.formSymmetricDifference([name])
            case 3, 4: cluster.copying.remove(name)
            default: _ = cluster.step(order: [.meta, .sessions].shuffled(using: &random))
            }
            let (meta, sessions) = (cluster.groups[.meta]!, cluster.groups[.sessions]!)
            let difference = Set(meta.voters.map(\.id)).symmetricDifference(sessions.voters.map(\.id))
            try #require(difference.count <= 1, "\(cluster.output.suffix(12))")
            try #require(sessions.voters.allSatisfy { cluster.state.members[$0.name]?.id == $0.id })
            try #require(!sessions.voters.isEmpty && sessions.voters.allSatisfy { !cluster.copying.contains($0.name) })
        }
        cluster.slow = []
        cluster.copying = []
        var steps = 0
        while cluster.step() {
            steps += 1
            try #require(steps < 500, "\(cluster.output.suffix(12))")
        }
        #expect(cluster.requests.isEmpty && cluster.state.departures.isEmpty, "\(cluster.output.suffix(12))")
        #expect(cluster.state.members.values.allSatisfy { cluster.plan.progress(of: $0) == .done })
        #expect(cluster.groups[.meta]?.voters.count == min(cluster.state.members.count, MembershipPlan.voterLimit))
    }
}
