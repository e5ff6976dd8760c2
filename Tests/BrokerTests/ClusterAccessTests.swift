import Access
import Broker
import ConfigSchema
import Control
import Foundation
import JSONTree
import Logging
import Membership
import Mesh
import Testing

/// Users, access lists and bans of several nodes that share one log.
@Suite("Access control in a cluster") struct ClusterAccessTests {
    private final class Rig: Sendable {
        let access: AccessControl
        let manager: AccessDeployment
        let store: MetaStore
        private let member: ClusterMember

        /// - Parameter joined: when; the first is the founder.
        init(_ name: String, folder: String, joined: UInt64, _ log: SharedLog? = nil) throws {
            var logger = Logger(label: "test")
            logger.logLevel = .critical
            try FileManager.default.createDirectory(atPath: folder, withIntermediateDirectories: true)
            access = try AccessControl(AccessSettings(), dataDirectory: folder, logger: logger)
            var options = NodeOptions(version: "1", shards: 1)
            options.name = name
            let id = metaHash(name.utf8)
            store = MetaStore(machine: MetaStateMachine(), name: NodeName(name))
            manager = AccessDeployment(
                node: BrokerNode(options, access: access, logger: logger), access: access, store: store,
                identity: { ClusterIdentity(id: id) }, logger: logger)
            manager.followCluster()
            member = ClusterMember(
                name: name, id: id, role: .core, address: "", joined: joined, version: "1",
                featureLevel: ClusterFeatures.level)
            if let log { try join(log) }
        }

        func join(_ log: SharedLog) throws {
            log.add(store)
            try store.change(.raiseFeatureLevel(ClusterFeatures.oldestSupported))
            try store.change(.found(clusterID: 1, name: "c"))
            try store.change(.putMember(member))
        }

        func add(_ names: String...) throws {
            try manager.change(names.map { .add($0, UserRecord(hash: .plain(Array("secret-\($0)".utf8)))) })
        }

        var users: [String] { access.users.list.map(\.id) }
    }

    private final class Folder {
        let path = NSTemporaryDirectory() + "cluster-access-\(UUID().uuidString)"
        deinit { do { try FileManager.default.removeItem(atPath: path) } catch { print("\(path) is left: \(error)") } }
    }

    private let log = SharedLog()
    private let folder = Folder()

    private func rig(_ name: String, joined: UInt64) throws -> Rig {
        try Rig(name, folder: "\(folder.path)/\(name)", joined: joined, log)
    }

    @Test func `What is changed on one node holds on all, also on those that come later`() throws {
        let (one, two) = (try rig("n1@h", joined: 1), try rig("n2@h", joined: 2))
        try one.add("ann")
        try two.add("bob")
        try two.manager.change(
            rules: [.add(try SubmittedRule(["permission": "deny", "action": "all", "topics": ["x"]]), .all)])
        try one.manager.change(bans: [.add(Ban(kind: .clientID, who: "c1", by: "test", at: 1, until: nil))])
        let three = try rig("n3@h", joined: 3)
        for node in [one, two, three] {
            try waitFor("all of it") {
                node.users == ["ann", "bob"] && node.access.rules.list.count == 1
                    && node.access.bans.isBanned(clientID: "c1", username: nil, peerHost: "", now: 5)
            }
        }
        try three.manager.change([.remove("ann")])
        try three.manager.change(bans: [.remove(.clientID, "c1")])
        for node in [one, two] {
            try waitFor("the removals") { node.users == ["bob"] && node.access.bans.list(now: 5).isEmpty }
        }
    }

    @Test func `The tables that an upgrade brings do not wait for an oldest member that is lost`() throws {
        let store = MetaStore(machine: MetaStateMachine(), name: NodeName("lost@h"))
        log.add(store)
        let lost = ClusterMember(
            name: "lost@h", id: 9, role: .core, address: "", joined: 0, version: "0.4.0",
            featureLevel: ClusterFeatures.oldestSupported)
        try store.change(.found(clusterID: 1, name: "c"))
        try store.change(.putMember(lost))
        try store.change(.changeTable(.users, [TableChange(key: [], value: [1])], expected: nil))
        let returned = try rig("n2@h", joined: 2)
        try waitFor("the table of secrets") { returned.store.state.tables[.secrets] != nil }
    }

    @Test func `Passwords travel as hashes alone, and are right on the other node`() throws {
        let (one, two) = (try rig("n1@h", joined: 1), try rig("n2@h", joined: 2))
        try one.add("ann")
        try waitFor("ann") { two.users == ["ann"] }
        #expect(try #require(two.access.users.find("ann")).hash.matches(Array("secret-ann".utf8)))
        let secret = [Array("secret-ann".utf8), Array(Data("secret-ann".utf8).base64EncodedString().utf8)]
        let commands = log.state.withLock { $0.log }
        #expect(!commands.contains { command in secret.contains { command.firstRange(of: $0) != nil } })
    }

    @Test func `Who asks for what is there already, or not there, is told so by every node`() throws {
        let (one, two) = (try rig("n1@h", joined: 1), try rig("n2@h", joined: 2))
        try one.add("ann")
        #expect(throws: AccessFailure("the user \"ann\" already exists", .alreadyExists)) { try two.add("ann") }
        #expect(throws: AccessFailure("there is no user \"bob\"", .notFound)) {
            try two.manager.change([.remove("bob")])
        }
    }

    @Test func `Without a majority a change is refused with the next step, and nothing changes`() throws {
        let one = try rig("n1@h", joined: 1)
        try one.add("ann")
        log.state.withLock { $0.hasQuorum = false }
        do {
            try one.add("bob")
            Issue.record("it was taken")
        } catch let error as AccessFailure {
            #expect(error.description.contains("no quorum") && error.description.contains("Next: "))
        }
        #expect(one.users == ["ann"])
    }

    @Test func `A node that founds a cluster brings its own; one that joins gets the cluster's`() throws {
        let names = ["n1@h", "n2@h"]
        for name in names {
            let alone = try AccessControl(
                AccessSettings(), dataDirectory: try made("\(folder.path)/\(name)"), logger: Logger(label: "test"))
            // More than a command carries.
            try alone.users.apply(
                (0..<900).map {
                    .add(
                        "\(name)-\($0)",
                        UserRecord(
                            hash: .digest(.sha256, salt: [1], position: .prefix, hash: Array(repeating: 7, count: 32))))
                })
        }
        let one = try rig(names[0], joined: 1)
        #expect(one.users.count == 900)
        try one.add("ann")
        #expect(one.manager.holdings(joining: nil) != nil, "a join would lose them")
        let two = try rig(names[1], joined: 2)
        try waitFor("the cluster's") { two.users == one.users && two.users.count == 901 }
        #expect(two.users.contains("ann") && !two.users.contains("n2@h-0"))
    }

    private func made(_ path: String) throws -> String {
        try FileManager.default.createDirectory(atPath: path, withIntermediateDirectories: true)
        return path
    }

    @Test func `A node that runs on its own afterwards has what the cluster last had`() throws {
        let (one, two) = (try rig("n1@h", joined: 1), try rig("n2@h", joined: 2))
        try one.add("ann")
        try waitFor("ann") { two.users == ["ann"] }
        two.manager.stop()
        let alone = try AccessControl(
            AccessSettings(), dataDirectory: "\(folder.path)/n2@h", logger: Logger(label: "test"))
        #expect(alone.users.find("ann")?.hash == two.access.users.find("ann")?.hash)
    }

    @Test func `Two nodes that change at the same time lose nothing of each other`() async throws {
        let (one, two) = (try rig("n1@h", joined: 1), try rig("n2@h", joined: 2))
        let rule = try SubmittedRule(["permission": "allow", "action": "all", "topics": ["x"]])
        DispatchQueue.concurrentPerform(iterations: 2) { index in
            for _ in 0..<25 {
                do { try (index == 0 ? one : two).manager.change(rules: [.add(rule, .all)]) } catch {
                    Issue.record(error)
                }
            }
        }
        try waitFor("50 rules") {
            one.access.rules.list.first?.rules.count == 50 && two.access.rules.list.first?.rules.count == 50
        }
    }
}
