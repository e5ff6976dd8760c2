import Consensus
import Dispatch
import Foundation
import Glibc
import Logging
import Mesh
import Synchronization
import Testing

@testable import Membership

@Suite("A node and its cluster") struct ClusterNodeTests {
    private final class Fixture {
        let world = LocalWorld()
        var nodes: [String: ClusterNode] = [:]
        var storages: [String: LocalStorage] = [:]

        func start(
            _ name: String, role: NodeRole = .core, cluster: String = "c", patience: Int = 5000,
            level: UInt32 = ClusterFeatures.level
        ) throws -> ClusterNode {
            let storage = storages[name] ?? LocalStorage(world)
            storages[name] = storage
            var options = ClusterOptions(
                name: "\(name)@h", role: role, clusterName: cluster, address: "\(name):5370", version: "1")
            options.joinTimeoutMilliseconds = patience
            options.reconcileMilliseconds = 20
            options.featureLevel = level
            world.announce("\(name):5370", "\(name)@h")
            let node = ClusterNode(
                options, storage: storage, mesh: WorldMesh(world, "\(name)@h"), logger: Logger(label: "test"))
            try node.start()
            if role == .core { try wait("\(name) founds its cluster") { node.store.state.isMember("\(name)@h") } }
            nodes[name] = node
            return node
        }

        func wait(_ what: String, _ condition: () -> Bool) throws {
            let deadline = ContinuousClock.now + .seconds(20)
            while !condition() {
                try #require(ContinuousClock.now < deadline, "waited in vain: \(what)")
                usleep(500)
            }
        }

        deinit { for node in nodes.values { node.stop() } }
    }

    /// Something that is tried on a thread of its own.
    private final class Attempt: Sendable {
        private let done = DispatchSemaphore(value: 0)
        private let error = Mutex("")

        init(_ body: @escaping @Sendable () throws -> Void) {
            Thread.detachNewThread { [self] in
                do { try body() } catch { self.error.withLock { $0 = "\(error)" } }
                done.signal()
            }
        }

        /// - Returns: the error; empty when there was none, nil when it goes on.
        func wait(milliseconds: Int = 20_000) -> String? {
            guard done.wait(timeout: .now() + .milliseconds(milliseconds)) == .success else { return nil }
            done.signal()
            return error.withLock { $0 }
        }
    }

    private let fixture = Fixture()

    private func object(_ id: String) -> RuleObject { RuleObject(id: id, hash: 1, file: "a.yaml", line: 1) }

    private func apply(_ node: ClusterNode, owner: String, _ id: String = "rule:a") throws {
        _ = try node.store.applyRules(
            owner: owner, files: [RuleFileContent(path: "a.yaml", bytes: Array(id.utf8))], objects: [object(id)],
            offer: 1,
            time: 1, by: "test")
    }

    @Test func `A node on its own founds a cluster of one`() throws {
        let node = try fixture.start("n1")
        let status = node.status()
        #expect(status.clusterID != 0)
        #expect(status.nodes.map(\.part) == ["voter"])
        #expect(status.hasQuorum)
    }

    @Test func `A node that joins gets the cluster's rules, and sets its own log aside`() throws {
        let first = try fixture.start("n1")
        try apply(first, owner: "n1@h")
        let second = try fixture.start("n2")
        let before = second.identity.id
        let notes = try second.join("n1@n1:5370", discards: false)
        #expect(notes.contains { $0.contains("third") })
        #expect(second.store.state.rules.objects.keys.sorted() == ["rule:a"])
        #expect(second.identity.id != before)
        #expect(second.identity.clusterID == first.store.state.clusterID)
        #expect(fixture.storages["n2"]?.asideCount == 1)
        #expect(first.status().nodes.map { "\($0.member.name) \($0.part)" } == ["n1@h voter", "n2@h voter"])
        try apply(second, owner: "n2@h", "rule:b")
        #expect(first.store.state.rules.objects.count == 2)
        #expect(second.check().problems.isEmpty)
    }

    @Test func `A node that has applied other commands is named by a check, and no other one`() throws {
        let first = try fixture.start("n1")
        let second = try fixture.start("n2")
        let third = try fixture.start("n3")
        _ = try second.join("n1:5370", discards: false)
        _ = try third.join("n1:5370", discards: false)
        let stray = MetaCommand.configure(key: "k", value: "stray").encoded(.random())
        _ = third.machine.apply(index: third.machine.state.index, command: stray)
        // It is only ahead so far: the others need a hash after as many commands.
        try first.store.change(.configure(key: "k", value: "agreed"))
        let (compared, problems) = first.check()
        #expect(compared == ["n1@h", "n2@h", "n3@h"])
        #expect(problems.keys.sorted() == ["n3@h"])
        #expect(problems["n3@h"]?.hasPrefix("its state differs") == true)
    }

    @Test func `A node that is in a cluster does not join another one`() throws {
        _ = try fixture.start("n1")
        let second = try fixture.start("n2")
        _ = try fixture.start("n3")
        _ = try second.join("n1:5370", discards: false)
        #expect {
            try second.join("n3:5370", discards: true)
        } throws: { "\($0)".contains("is in a cluster with n1@h") && "\($0)".contains("leave") }
    }

    @Test func `What a join would lose needs a word more`() throws {
        let first = try fixture.start("n1")
        let second = try fixture.start("n2")
        try apply(second, owner: "")
        #expect {
            try second.join("n1:5370", discards: false)
        } throws: { "\($0)".contains("--discard") }
        #expect(second.store.state.rules.objects.count == 1, "nothing has changed")
        _ = try second.join("n1:5370", discards: true)
        #expect(second.store.state.rules.objects.isEmpty)
        #expect(first.store.state.members.count == 2)
    }

    @Test func `A join that is refused leaves the node as it was`() throws {
        _ = try fixture.start("n1", cluster: "other")
        let second = try fixture.start("n2")
        try apply(second, owner: "n2@h")
        #expect {
            try second.join("n1:5370", discards: false)
        } throws: { "\($0)".contains("cluster.name") }
        #expect(second.store.state.rules.objects.count == 1)
        #expect(fixture.storages["n2"]?.asideCount == 0)
        #expect {
            try second.join("nowhere:5370", discards: false)
        } throws: { "\($0)".contains("no node responds at nowhere:5370") }
    }

    @Test func `A join whose answer was lost is not taken back because the next core has not heard of it`() throws {
        let first = try fixture.start("n1")
        let second = try fixture.start("n2")
        // The question whether it may, the request itself, then one that reaches nobody.
        fixture.world.loseAnswers([nil, .linkLost, .notConnected])
        _ = try second.join("n1:5370", discards: false)
        #expect(second.identity.clusterID == first.store.state.clusterID)
        #expect(fixture.storages["n2"]?.asideCount == 1)
        #expect(first.status().nodes.map { "\($0.member.name) \($0.part)" } == ["n1@h voter", "n2@h voter"])
    }

    @Test func `A join that was given up goes on by itself`() throws {
        let first = try fixture.start("n1")
        let second = try fixture.start("n2", patience: 700)
        fixture.world.loseAnswers([nil] + Array(repeating: .linkLost, count: 4))
        #expect {
            try second.join("n1:5370", discards: false)
        } throws: { if case .outcomeUnknown = $0 as? MetaFailure { true } else { false } }
        try fixture.wait("it is in") { second.identity.joining.isEmpty }
        #expect(second.identity.clusterID == first.store.state.clusterID)
    }

    @Test func `A join that does not come to its end can be given up, and the node has its own rules again`() throws {
        let first = try fixture.start("n1")
        let second = try fixture.start("n2", patience: 300)
        try apply(second, owner: "n2@h")
        // The request never gets through, and the other cluster says so when it is asked.
        fixture.world.loseAnswers([nil] + Array(repeating: .linkLost, count: 1000), andRequests: true)
        #expect {
            try second.join("n1:5370", discards: false)
        } throws: { if case .outcomeUnknown = $0 as? MetaFailure { true } else { false } }
        #expect(second.store.state.rules.objects.isEmpty)
        try second.leave()
        #expect(second.store.state.rules.objects.count == 1 && second.identity.joining.isEmpty)
        #expect(first.status().nodes.map(\.member.name) == ["n1@h"])
    }

    @Test func `A node that lets another one in does not join a third one meanwhile`() throws {
        let first = try fixture.start("n1")
        let second = try fixture.start("n2")
        let third = try fixture.start("n3")
        // What they change by themselves is done.
        try fixture.wait("the level") {
            [first, second, third].allSatisfy { $0.store.state.featureLevel == ClusterFeatures.level }
        }
        let (isComing, goesOn) = (DispatchSemaphore(value: 0), DispatchSemaphore(value: 0))
        fixture.world.before(.proposal) {
            isComing.signal()
            goesOn.wait()
        }
        let comes = Attempt { _ = try third.join("n2:5370", discards: false) }
        try #require(isComing.wait(timeout: .now() + 20) == .success)
        let goes = Attempt { _ = try second.join("n1:5370", discards: false) }
        // It has to wait. One that does not is gone by then.
        _ = goes.wait(milliseconds: 300)
        goesOn.signal()
        #expect(comes.wait() == "")
        #expect(goes.wait()?.contains("n2@h is in a cluster with n3@h") ?? false)
        #expect(first.store.state.members.count == 1)
        #expect(third.store.state.members.keys.sorted() == ["n2@h", "n3@h"])
    }

    @Test func `A node is not let into another cluster than the one that it has asked`() throws {
        let first = try fixture.start("n1")
        let second = try fixture.start("n2")
        let third = try fixture.start("n3")
        // Behind the question whether it may.
        fixture.world.before(.joinRequest, skipping: 1) {
            #expect(Attempt { _ = try second.join("n1:5370", discards: false) }.wait() == "")
        }
        #expect {
            try third.join("n2:5370", discards: false)
        } throws: { "\($0)".contains("another cluster") && "\($0)".contains("join again") }
        #expect(first.store.state.members.keys.sorted() == ["n1@h", "n2@h"])
        try fixture.wait("its own cluster") { third.store.state.members.count == 1 }
        _ = try third.join("n2:5370", discards: false)
        #expect(first.store.state.members.count == 3)
    }

    @Test func `The cluster works as its oldest member can`() throws {
        let old = ClusterFeatures.level - 1
        let first = try fixture.start("n1", level: old)
        try fixture.wait("the level") { first.store.state.featureLevel == old }
        let second = try fixture.start("n2")
        _ = try second.join("n1:5370", discards: false)
        // Looked at every 20 ms.
        let end = ContinuousClock.now + .milliseconds(300)
        while ContinuousClock.now < end { #expect(second.store.state.featureLevel == old) }
        let alone = try fixture.start("n3")
        try fixture.wait("the level") { alone.store.state.featureLevel == ClusterFeatures.level }
    }

    /// The states after each command of a node's log, on a new replica.
    private func replay(_ node: ClusterNode) throws -> [MetaState] {
        let machine = MetaStateMachine()
        return try #require(fixture.world.log(of: node.identity.id)).state.withLock { $0.log }.enumerated().map {
            _ = machine.apply(index: UInt64($0.offset + 1), command: $0.element)
            return machine.state
        }
    }

    private func member(_ name: String, id: UInt64, level: UInt32) -> MetaCommand {
        .putMember(
            ClusterMember(
                name: "\(name)@h", id: id, role: .core, address: "\(name):5370", joined: 1, version: "0.4.0",
                featureLevel: level))
    }

    @Test func `A cluster is never founded below the oldest supported level`() throws {
        let founded = try replay(fixture.start("n1")).filter { $0.clusterID != 0 }
        #expect(founded.first?.featureLevel == ClusterFeatures.oldestSupported)
    }

    @Test(arguments: 5...8 as ClosedRange<UInt32>)
    func `A stored cluster is raised to the oldest supported level without its lost member`(level: UInt32) throws {
        let storage = LocalStorage(fixture.world)
        var identity = try storage.identity().identity
        identity.clusterID = 7
        try storage.keep(identity)
        fixture.storages["n1"] = storage
        _ = fixture.world.open(identity.id, "n1@h", bootstraps: true, machine: MetaStateMachine())
        let stored = [
            .found(clusterID: 7, name: "c"), member("n1", id: identity.id, level: level),
            member("lost", id: 99, level: level), .raiseFeatureLevel(level),
        ]
        fixture.world.log(of: identity.id)?.state.withLock { $0.log = stored.map { $0.encoded(.random()) } }

        let node = try fixture.start("n1")
        try fixture.wait("the node's entry") { node.store.state.members["n1@h"]?.version == "1" }
        #expect(node.store.state.featureLevel == ClusterFeatures.oldestSupported)
        let replayed = try replay(node)
        #expect(replayed[stored.count - 1].featureLevel == level)
        #expect(replayed.last?.featureLevel == ClusterFeatures.oldestSupported)

        try node.forceLeave("lost@h", mayBeAlive: false)
        try fixture.wait("this version's level") { node.store.state.featureLevel == ClusterFeatures.level }
    }

    @Test func `A node does not join a cluster that has a member below the oldest supported level`() throws {
        let first = try fixture.start("n1")
        try first.store.change(member("held", id: 99, level: ClusterFeatures.oldestSupported - 1))
        let second = try fixture.start("n2")
        #expect(throws: MetaFailure.refused(reason: MeshRefusal.version.explanation, next: MeshRefusal.version.remedy))
        {
            try second.join("n1:5370", discards: false)
        }
    }

    @Test func `A node that leaves goes on alone with a copy of the rules`() throws {
        let first = try fixture.start("n1")
        let second = try fixture.start("n2")
        let third = try fixture.start("n3")
        _ = try second.join("n1:5370", discards: false)
        _ = try third.join("n2:5370", discards: false)
        try apply(third, owner: "n3@h")
        let cluster = first.store.state.clusterID
        try first.leave()
        #expect(second.store.state.members.keys.sorted() == ["n2@h", "n3@h"])
        #expect(first.store.state.rules.objects.count == 1)
        try fixture.wait("n1 founds its own") { first.store.state.members.count == 1 }
        #expect(first.store.state.clusterID != cluster)
        try apply(second, owner: "n2@h", "rule:b")
        #expect(third.store.state.rules.objects.count == 2)
        #expect(first.store.state.rules.objects.count == 1)
        _ = try first.join("n3:5370", discards: true)
        #expect(first.store.state.rules.objects.count == 2)
    }

    @Test func `What a node keeps of a cluster that it left is no reason against coming back`() throws {
        let first = try fixture.start("n1")
        let second = try fixture.start("n2")
        _ = try second.join("n1:5370", discards: false)
        try apply(first, owner: "")
        try first.store.change(.configure(key: "k", value: "v"))
        try second.leave()
        #expect(second.store.state.rules.objects.count == 1 && second.store.state.configuration.count == 1)
        // Another cluster has them not, nor has the old one what is changed here.
        let other = try fixture.start("n3")
        #expect {
            try second.join("n3:5370", discards: false)
        } throws: { "\($0)".contains("--discard") }
        _ = try second.join("n1:5370", discards: false)
        #expect(other.store.state.members.count == 1 && first.store.state.members.count == 2)
        try second.leave()
        try apply(second, owner: "", "rule:b")
        #expect {
            try second.join("n1:5370", discards: false)
        } throws: { "\($0)".contains("--discard") }
    }

    @Test func `A core that is left without a vote by a change that was interrupted gets it back`() throws {
        let first = try fixture.start("n1")
        let second = try fixture.start("n2")
        _ = try second.join("n1:5370", discards: false)
        let id = second.identity.id
        let log = try #require(fixture.world.log(of: first.identity.id))
        for left in [nil, ConsensusMember.Role.spare, .standby] {
            log.state.withLock { log in
                log.members.removeAll { $0.id == id }
                if let left { log.members.append(ConsensusMember(id: id, name: "n2@h", role: left)) }
            }
            try fixture.wait("its vote, of \(left as Any)") {
                log.state.withLock { $0.members.contains { $0.id == id && $0.role == .voter } }
            }
        }
        // One that has left stays outside.
        try second.leave()
        usleep(100_000)
        #expect(first.status().nodes.map(\.member.name) == ["n1@h"])
    }

    @Test func `A dead node is removed by another, and comes back by joining`() throws {
        let first = try fixture.start("n1")
        let second = try fixture.start("n2")
        let third = try fixture.start("n3")
        _ = try second.join("n1:5370", discards: false)
        _ = try third.join("n1:5370", discards: false)
        #expect {
            try first.forceLeave("n3@h", mayBeAlive: false)
        } throws: { "\($0)".contains("is running") }
        fixture.world.network.setDown("n3@h", true)
        try second.forceLeave("n3@h", mayBeAlive: false)
        #expect(first.store.state.members.keys.sorted() == ["n1@h", "n2@h"])
        #expect(first.store.state.removed.map(\.name) == ["n3@h"])
        #expect {
            try second.forceLeave("n9@h", mayBeAlive: false)
        } throws: { $0 as? MetaFailure == .notFound("n9@h is not in the cluster") }
    }

    @Test func `A node that was removed while it was away may join anew once the others have told it`() throws {
        let first = try fixture.start("n1")
        let second = try fixture.start("n2")
        _ = try second.join("n1:5370", discards: false)
        try first.forceLeave("n2@h", mayBeAlive: true)
        #expect {
            try second.join("n1:5370", discards: false)
        } throws: { "\($0)".contains("is in a cluster") }
        second.handle(.refusedBy(NodeName("n1@h"), .otherCluster))
        #expect(second.exclusion == nil, "that says nothing of its own cluster")
        second.handle(.refusedBy(NodeName("n1@h"), .removed))
        _ = try second.join("n1:5370", discards: false)
        #expect(second.exclusion == nil)
        #expect(first.store.state.members.count == 2)
    }

    @Test func `A replicant leaves a core that is cut off from the others`() throws {
        let first = try fixture.start("n1")
        let second = try fixture.start("n2")
        _ = try second.join("n1:5370", discards: false)
        let replicant = try fixture.start("r1", role: .replicant)
        _ = try replicant.join("n1:5370", discards: false)
        try first.store.change(.configure(key: "before", value: "1"))
        try fixture.wait("the replicant follows") { replicant.store.state.configuration["before"] == "1" }
        let log = try #require(fixture.world.log(of: second.identity.id))
        log.lead("n2@h")
        log.isolate("n1@h")
        try second.store.change(.configure(key: "after", value: "1"))
        try fixture.wait("the replicant follows n2") { replicant.store.state.configuration["after"] == "1" }
        #expect(first.store.state.configuration["after"] == nil)
    }

    @Test func `A replicant that is in no cluster takes nothing from a core that it reaches`() throws {
        let core = try fixture.start("n1")
        let outsider = try fixture.start("r1", role: .replicant)
        let member = try fixture.start("r2", role: .replicant)
        _ = try member.join("n1:5370", discards: false)
        for number in 0..<100 {
            try core.store.change(.configure(key: "k", value: "\(number)"))
            try fixture.wait("the member follows") { member.store.state.configuration["k"] == "\(number)" }
        }
        #expect(outsider.store.state.members.isEmpty)
        _ = try outsider.join("n1:5370", discards: false)
        #expect(outsider.store.state.configuration["k"] == "99")
    }

    @Test func `A replicant gets the state, follows it, changes it, and another core when its own is lost`() throws {
        let first = try fixture.start("n1")
        let second = try fixture.start("n2")
        _ = try second.join("n1:5370", discards: false)
        for number in 0..<3000 { try first.store.change(.configure(key: "k\(number % 5)", value: "\(number)")) }
        let replicant = try fixture.start("r1", role: .replicant)
        _ = try replicant.join("n2:5370", discards: false)
        #expect(replicant.store.state.configuration == first.store.state.configuration)
        #expect(first.status().nodes.map(\.part) == ["voter", "voter", "stream"])
        try replicant.store.change(.configure(key: "from", value: "replicant"))
        #expect(first.store.state.configuration["from"] == "replicant")
        fixture.world.network.setDown("n1@h", true)
        fixture.world.log(of: second.identity.id)?.lead("n2@h")
        try second.store.change(.configure(key: "after", value: "1"))
        try fixture.wait("the replicant follows n2") { replicant.store.state.configuration["after"] == "1" }
        #expect(replicant.check().problems["n1@h"] != nil)
        #expect(replicant.check().problems["n2@h"] == nil)
    }

    @Test(
        arguments: [
            ("n1@h", "n1@h", "h:5371"), ("n12@h:99", "n12@h", "h:99"), ("h:99", nil, "h:99"),
            ("node@10.0.0.1", "node@10.0.0.1", "10.0.0.1:5370"),
            ("n1@[::1]:99", "n1@::1", "[::1]:99"), ("", nil, nil), ("@h", nil, nil), ("n1@h:0", nil, nil),
            ("n1@h:x", nil, nil),
        ] as [(String, String?, String?)])
    func `A node's address is read from what an operator writes`(_ text: String, _ name: String?, _ address: String?) {
        #expect(ClusterAddress(text)?.text == address)
        if address != nil { #expect(ClusterAddress(text)?.name == name) }
    }

    @Test(arguments: [
        (["n1@10.0.0.1:5371", "n2@10.0.0.2:5372"], ["10.0.0.2:5372"]),
        (["10.0.0.1:5371", "10.0.0.2:5372", "10.0.0.3:5373"], ["10.0.0.2:5372", "10.0.0.3:5373"]),
        (["n2@old:5372", "n2@10.0.0.2:5372", "10.0.0.3:5373"], ["old:5372", "10.0.0.3:5373"]),
        (["n3@old:5372"], []),
    ])
    func `A member that has moved may be at places of its name, and at those without one`(
        _ seeds: [String], _ places: [String]
    ) {
        let found = ClusterAddress.places(
            of: "n2@old", in: seeds.compactMap { ClusterAddress($0) }, except: "10.0.0.1:5371")
        #expect(found.map(\.description) == places)
    }

    @Test func `Nodes that discover each other decide alike`() {
        func candidate(_ name: String, _ size: Int = 1, cluster: String = "c") -> DiscoveryChoice.Candidate {
            DiscoveryChoice.Candidate(name: name, address: name, clusterSize: size, clusterName: cluster)
        }
        func choose(_ name: String, _ others: [DiscoveryChoice.Candidate], size: Int = 1) -> String? {
            DiscoveryChoice.choose(others, name: name, clusterName: "c", clusterSize: size)?.name
        }
        #expect(choose("n1", [candidate("n2"), candidate("n3")]) == nil, "the smallest waits for the others")
        #expect(choose("n2", [candidate("n1"), candidate("n3")]) == "n1")
        #expect(choose("n3", [candidate("n2")]) == "n2", "without the smallest the next one counts")
        #expect(choose("n1", [candidate("n2", 2), candidate("n3", 3)]) == "n3", "a cluster draws")
        #expect(choose("n2", [candidate("n1")], size: 2) == nil)
        #expect(choose("n2", [candidate("n1", cluster: "other"), candidate("n2")]) == nil)
    }

    @Test func `Empty cores found a cluster only when the expected ones have answered`() {
        func core(_ name: String, cluster: String = "c") -> DiscoveryChoice.Answer {
            var candidate = DiscoveryChoice.Candidate(name: name, address: name, clusterSize: 1, clusterName: cluster)
            candidate.isPending = true
            return .candidate(candidate)
        }
        func decide(_ answers: [String: DiscoveryChoice.Answer], expecting: Int? = nil) -> DiscoveryChoice.Founding {
            DiscoveryChoice.founding(answers, name: "n2", clusterName: "c", expectedCores: expecting)
        }
        #expect(decide(["a": .noCluster, "b": core("n3")]) == .found)
        #expect(decide(["a": core("n1"), "b": core("n3")]) == .awaitFounder("n1"))
        #expect(decide(["a": .silent, "b": core("n3")]) == .wait("no answer from a"))
        #expect(decide(["a": .otherCookie]) == .wait("no answer from a"))
        #expect(decide(["a": .silent, "b": core("n3")], expecting: 2) == .found)
        #expect(decide(["a": core("n3"), "b": core("n3")], expecting: 3) == .wait("2 of 3 expected cores are up"))
        #expect(decide(["a": core("n3", cluster: "other")], expecting: 2) == .wait("1 of 2 expected cores are up"))
        #expect(
            decide(["a": .undecided("no quorum"), "b": core("n3")], expecting: 2)
                == .wait("a cannot admit this node: no quorum"))
    }
}
