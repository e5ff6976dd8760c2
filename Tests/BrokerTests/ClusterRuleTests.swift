import Broker
import ConfigSchema
import Dispatch
import Glibc
import Logging
import Membership
import Mesh
import Problems
import Testing

@testable import Control

/// Rules of several nodes that share one log.
@Suite("Rules in a cluster") struct ClusterRuleTests {
    private final class Rig {
        let name: String
        let node: BrokerNode
        let store: MetaStore
        let rules: RuleDeployment
        private let directory: String
        private var files: Set<String> = []

        init(
            _ name: String, _ log: SharedLog, variables: [String: String] = [:], readsFiles: Bool = true,
            id: UInt64? = nil
        ) throws {
            self.name = name
            var template = Array("/tmp/sluice-cluster-XXXXXX".utf8CString)
            directory = try #require(mkdtemp(&template).map { String(cString: $0) })
            var logger = Logger(label: "test")
            logger.logLevel = .critical
            var options = NodeOptions(version: "1", shards: 1)
            options.name = name
            options.alarm.logs = false
            node = BrokerNode(options, logger: logger)
            let machine = MetaStateMachine()
            store = MetaStore(machine: machine, name: NodeName(name))
            log.add(store)
            var settings = RuleDeployment.Options(
                paths: [directory], requiresPaths: true, testsOnLoad: .require, nodeName: name,
                dataDirectory: directory + "/data")
            settings.readsFiles = readsFiles
            rules = try RuleDeployment(
                node: node, options: settings,
                environment: Environment(variables: variables) { FileReading.bytes(ofFile: $0) }, store: store,
                logger: logger)
            rules.followCluster()
            try store.change(.found(clusterID: 1, name: "c"))
            try store.change(
                .putMember(
                    ClusterMember(
                        name: name, id: id ?? metaHash(name.utf8), role: .core, address: "", joined: 1, version: "1",
                        featureLevel: 1)))
        }

        deinit {
            _ = rules.active.drain(until: .now)
            for file in files { unlink("\(directory)/\(file)") }
            rmdir("\(directory)/data")
            rmdir(directory)
        }

        func path(_ name: String) -> String { "\(directory)/\(name)" }

        func write(_ name: String, _ text: String?) {
            files.insert(name)
            guard let text else {
                unlink("\(directory)/\(name)")
                return
            }
            let file = open("\(directory)/\(name)", O_CREAT | O_WRONLY | O_TRUNC, 0o600)
            _ = Glibc.write(file, text, text.utf8.count)
            close(file)
        }

        @discardableResult
        func load(_ texts: [String: String?] = [:]) -> RuleLoadReport {
            for (name, text) in texts { write(name, text) }
            return rules.load()
        }

        /// `id@generation`, as the node runs them.
        var running: [String] { rules.ruleStatuses.map { "\($0.id)@\($0.generation)" }.sorted() }

        func wait(_ condition: () -> Bool) throws {
            try waitFor("\(name) runs \(running)", until: condition)
        }

        func alarm(_ id: AlarmID) -> Alarm? { node.alarms.activated.first { $0.id == id } }

        /// Waits for a drift alarm whose message contains `text`, or with nil for the alarm's end.
        func awaitDrift(_ text: String?) throws {
            try waitFor("\(name) reports the drift \(text ?? "nil")") {
                guard let text else { return alarm(Alarms.rules.drift.id) == nil }
                return alarm(Alarms.rules.drift.id)?.message.contains(text) ?? false
            }
        }
    }

    private let log = SharedLog()

    private func rule(_ id: String, _ sql: String = "SELECT topic FROM \"t/#\"") -> String {
        "rules:\n  \(id):\n    sql: '\(sql)'\n    actions: [{function: console}]\n"
    }

    @Test func `A file on one node runs on all, with its place and its generation`() throws {
        let one = try Rig("n1@h", log)
        let two = try Rig("n2@h", log)
        #expect(one.load(["a.yaml": rule("r1")]).isActive)
        try two.wait { two.running == ["r1@1"] }
        let status = try #require(two.rules.ruleStatuses.first)
        #expect(status.origin.hasSuffix("/a.yaml:2"))
        // Rules of the other node's files come to them, and only what changed gets a new generation.
        #expect(two.load(["b.yaml": rule("r2")]).isActive)
        try one.wait { one.running == ["r1@1", "r2@2"] }
        #expect(one.load(["a.yaml": rule("r1", "SELECT qos FROM \"t/#\"")]).isActive)
        try two.wait { two.running == ["r1@3", "r2@2"] }
    }

    @Test func `What was not touched keeps its counters and sinks`() throws {
        let one = try Rig("n1@h", log)
        one.load(["a.yaml": rule("r1")])
        let before = one.rules.active.sinkStatuses.count
        let report = one.load(["b.yaml": rule("r2")])
        #expect(report.changes.added == ["r2"] && report.changes.changed.isEmpty && report.changes.removed.isEmpty)
        #expect(one.rules.active.sinkStatuses.count == before + 1)
        #expect(one.load(["b.yaml": rule("r2") + "# a remark\n"]).generation == 2, "a remark changes nothing")
        #expect(one.store.state.rules.number == 2)
    }

    @Test func `Files that differ from what is in force are an alarm that names node, file and hash`() throws {
        let one = try Rig("n1@h", log)
        let two = try Rig("n2@h", log)
        one.load(["a.yaml": rule("r1")])
        let report = two.load(["a.yaml": rule("r1", "SELECT qos FROM \"t/#\""), "b.yaml": rule("r2")])
        #expect(report.heldBack?.contains("the files of n1@h") == true)
        #expect(two.rules.summary.isPartial)
        try two.wait { two.running == ["r1@1", "r2@2"] }
        let alarm = try #require(two.alarm(Alarms.rules.drift.id))
        #expect(alarm.message.contains("n2@h") && alarm.message.contains("a.yaml:2") && alarm.message.contains("n1@h"))
        guard case .text(let hash)? = alarm.details["hash"] else {
            Issue.record("no hash")
            return
        }
        #expect(hash.count == 16)
        try one.awaitDrift("the files of n2@h have another version")
        // The owner makes the same change, which ends the drift without a load on the other node.
        one.load(["a.yaml": rule("r1", "SELECT qos FROM \"t/#\"")])
        try one.wait { one.running == ["r1@3", "r2@2"] }
        for node in [one, two] { try node.awaitDrift(nil) }
        try two.wait { two.rules.summary.lastFailure == nil }
    }

    /// Three nodes with the same file; n1 owns its rule.
    private func nodesWithOneFile() throws -> (Rig, Rig, Rig) {
        let nodes = (try Rig("n1@h", log), try Rig("n2@h", log), try Rig("n3@h", log))
        for node in [nodes.0, nodes.1, nodes.2] { node.load(["a.yaml": rule("r1")]) }
        for node in [nodes.0, nodes.1, nodes.2] { #expect(node.alarm(Alarms.rules.drift.id) == nil) }
        return nodes
    }

    @Test func `An edit of the owner's copy is reported on all nodes and holds back nothing else`() throws {
        let (one, two, three) = try nodesWithOneFile()
        let edited = rule("r1", "SELECT qos FROM \"t/#\"")
        one.load(["a.yaml": edited])
        three.load(["b.yaml": rule("r2")])
        try one.wait { one.running == ["r1@2", "r2@3"] }
        try one.awaitDrift("Next: copy the file to n2@h, n3@h")
        for node in [two, three] { try node.awaitDrift("Next: copy the file from n1@h") }
        three.load(["b.yaml": nil])
        try one.wait { one.running == ["r1@2"] }
        for node in [two, three] { node.load(["a.yaml": edited]) }
        for node in [one, two, three] { try node.awaitDrift(nil) }
    }

    @Test func `A deleted copy is reported on all nodes until the rule is gone everywhere`() throws {
        let (one, two, three) = try nodesWithOneFile()
        one.load(["a.yaml": nil])
        try one.awaitDrift("Next: remove it on n2@h, n3@h too")
        for node in [two, three] { try node.awaitDrift("was removed on n1@h") }
        #expect(one.running == ["r1@1"])
        for node in [two, three] { node.load(["a.yaml": nil]) }
        for node in [one, two, three] { try node.awaitDrift(nil) }
        // The removals are forgotten, so the name can be used again on one node.
        try one.wait { one.running.isEmpty && one.store.state.rules.bundles.isEmpty }
    }

    @Test func `A removal survives other changes, and ends when it is undone or accepted`() throws {
        let (one, two, three) = try nodesWithOneFile()
        for node in [two, three] { node.load(["a.yaml": nil]) }
        two.load(["b.yaml": rule("r2")])
        try one.awaitDrift("was removed on n2@h, n3@h")
        three.load(["a.yaml": rule("r1")])
        try two.rules.acceptRemovals()
        two.load(["b.yaml": nil])
        for node in [one, two, three] { try node.awaitDrift(nil) }
        try one.wait { one.running == ["r1@1"] }
    }

    @Test func `A node that never had a file is not concerned by its drift`() throws {
        let (one, two, other) = (try Rig("n1@h", log), try Rig("n2@h", log), try Rig("n3@h", log))
        one.load(["a.yaml": rule("r1")])
        two.load(["a.yaml": rule("r1", "SELECT qos FROM \"t/#\"")])
        other.load(["b.yaml": rule("r2")])
        #expect(other.alarm(Alarms.rules.drift.id) == nil)
    }

    @Test func `Outdated copies do not bring back a rule that its owner has changed and removed`() throws {
        let (one, two, three) = try nodesWithOneFile()
        one.load(["a.yaml": rule("r1", "SELECT qos FROM \"t/#\"")])
        two.load(["b.yaml": rule("r2")])
        one.load(["a.yaml": nil])
        three.load(["c.yaml": rule("r3")])
        two.load()
        #expect(two.running == ["r2@3", "r3@5"])
        for node in [two, three] { try node.awaitDrift("sluice ctl rules reload") }
        #expect(two.rules.load(again: true).changes.added == ["r1"])
    }

    @Test func `A new rule keeps its action when the owner changes and removes that`() throws {
        let (one, two) = (try Rig("n1@h", log), try Rig("n2@h", log))
        let action = "actions: {http: {hook: {connector: c, parameters: {path: /a}}}}\n"
        let connector = "connectors: {http: {c: {url: \"http://127.0.0.1:1\"}}}\n"
        for node in [one, two] { #expect(node.load(["a.yaml": connector + action]).isActive) }
        one.load(["a.yaml": connector + action.replacing("/a", with: "/b")])
        two.load(["b.yaml": "rules: {r1: {sql: SELECT * FROM \"t\", actions: [\"http:hook\"]}}\n"])
        one.load(["a.yaml": nil])
        try two.wait { two.store.state.rules.objects["action:http:hook"]?.owner == "n2@h" }
    }

    @Test(arguments: [0, 1]) func `Removing either of two conflicting versions ends the drift`(loser: Int) throws {
        let nodes = [try Rig("n1@h", log), try Rig("n2@h", log)]
        let statements = ["SELECT topic FROM \"t\"", "SELECT qos FROM \"t\""]
        for (node, sql) in zip(nodes, statements) { node.load(["a.yaml": rule("r1", sql)]) }
        nodes[loser].load(["a.yaml": nil])
        for node in nodes {
            try node.wait { node.rules.ruleStatuses.map(\.sql) == [statements[1 - loser]] }
            try node.awaitDrift(nil)
        }
    }

    @Test func `An outdated copy does not replace the rule of an owner that leaves`() throws {
        let (one, two, _) = try nodesWithOneFile()
        one.load(["a.yaml": rule("r1", "SELECT qos FROM \"t/#\"")])
        two.load(["b.yaml": rule("r2")])
        try two.store.change(.removeMember(name: "n1@h", id: metaHash("n1@h".utf8), time: 2))
        try two.awaitDrift("sluice ctl rules reload")
        #expect(two.running == ["r1@2", "r2@3"])
        #expect(two.rules.load(again: true).changes.changed == ["r1"])
    }

    /// A new server with the name of a node that had the rules r1 and r2, and had deleted r3.
    private func replacedOwner(name: String = "n1@h") throws -> Rig {
        do {
            let old = try Rig("n1@h", log)
            old.load(["a.yaml": rule("r1"), "b.yaml": rule("r2"), "c.yaml": rule("r3")])
            old.load(["c.yaml": nil])
            try old.store.change(.removeMember(name: "n1@h", id: metaHash("n1@h".utf8), time: 2))
        }
        return try Rig(name, log, id: 2)
    }

    @Test func `A replaced server deletes no rule whose file it never had`() throws {
        let new = try replacedOwner()
        new.load()
        #expect(new.rules.load(again: true).isActive)
        new.load(["a.yaml": rule("r4")])
        new.load(["a.yaml": nil])
        #expect(new.running == ["r1@1", "r2@1"])
        try new.awaitDrift(nil)
    }

    @Test func `A rollback to the files of a replaced server does not make them the new server's`() throws {
        let new = try replacedOwner()
        new.load()
        _ = try new.rules.editor.rollBack(to: 1, by: "test")
        new.load(["d.yaml": rule("r4")])
        #expect(new.running == ["r1@1", "r2@1", "r3@3", "r4@4"])
    }

    @Test(arguments: ["n1@h", "n2@h"]) func `Files that are written back are owned as usual`(name: String) throws {
        let new = try replacedOwner(name: name)
        new.load()
        new.load(["a.yaml": rule("r1"), "b.yaml": rule("r2")])
        new.load(["a.yaml": nil, "b.yaml": rule("r2", "SELECT qos FROM \"t/#\"")])
        #expect(new.running == ["r2@3"])
        try new.awaitDrift(nil)
    }

    @Test func `The last copy of a replaced server's file can be deleted`() throws {
        try Rig("n1@h", log).load(["a.yaml": rule("r1")])
        let two = try Rig("n2@h", log)
        two.load(["a.yaml": rule("r1")])
        try two.store.change(.removeMember(name: "n1@h", id: metaHash("n1@h".utf8), time: 2))
        try Rig("n1@h", log, id: 2).load()
        two.load(["a.yaml": nil])
        #expect(two.running.isEmpty && two.store.state.rules.bundles.isEmpty)
    }

    @Test func `The stale files of a new server change nothing until they are reloaded`() throws {
        let new = try replacedOwner()
        new.load(["a.yaml": rule("r1", "SELECT qos FROM \"t/#\""), "c.yaml": rule("r3")])
        new.load(["d.yaml": rule("r4")])
        #expect(new.running == ["r1@1", "r2@1", "r4@3"])
        try new.awaitDrift("sluice rules export --to")
        #expect(new.rules.load(again: true).isActive)
        #expect(new.running == ["r1@4", "r2@1", "r3@4", "r4@3"])
    }

    @Test func `The copies of a node that stops reading files no longer count`() throws {
        let one = try Rig("n1@h", log)
        one.load(["a.yaml": rule("r1")])
        try Rig("n2@h", log).load(["a.yaml": rule("r1"), "b.yaml": rule("r2")])
        #expect(try Rig("n2@h", log, readsFiles: false).load().isActive)
        one.load(["a.yaml": nil])
        #expect(one.running == ["r2@2"] && one.alarm(Alarms.rules.drift.id) == nil)
    }

    @Test func `A secret that one node lacks is its alarm, and the other rules run`() throws {
        let one = try Rig("n1@h", log, variables: ["HOOK": "https://127.0.0.1:1/x"])
        let two = try Rig("n2@h", log)
        let text =
            "rules:\n  hook: {sql: SELECT * FROM \"t\", actions: [{webhook: {url: \"${env:HOOK}\"}}]}\n"
            + "  plain: {sql: SELECT * FROM \"t\", actions: [{function: console}]}\n"
        #expect(one.load(["a.yaml": text]).isActive)
        try two.wait { two.running.contains("plain@1") && two.alarm(Alarms.rules.incomplete.id) != nil }
        let message = two.alarm(Alarms.rules.incomplete.id)?.message ?? ""
        #expect(message.contains("HOOK") && message.contains("n2@h"))
        #expect(one.alarm(Alarms.rules.incomplete.id) == nil)
        #expect(!one.store.state.blobs.values.contains { String(decoding: $0, as: UTF8.self).contains("127.0.0.1") })
    }

    @Test func `What had its secret goes on without the file when other rules are committed`() throws {
        let one = try Rig("n1@h", log)
        let two = try Rig("n2@h", log)
        for name in ["key", "other"] { two.write(name, "first") }
        let hooks = ["key", "other"].map { name in
            "  \(name):\n    sql: SELECT * FROM \"t\"\n    actions:\n"
                + "      - webhook: {url: \"http://127.0.0.1:1\", headers: {x-key: \"${file:\(two.path(name))}\"}}\n"
        }
        #expect(one.load(["a.yaml": "rules:\n" + hooks.joined()]).isActive)
        try two.wait { two.running == ["key@1", "other@1"] }
        func problems(_ id: String) -> [String] { two.rules.ruleStatuses.first { $0.id == id }?.problems ?? [] }

        two.write("key", nil)
        let report = two.load(["b.yaml": rule("r2")])
        #expect(report.changes.added == ["r2"] && report.changes.changed.isEmpty && report.changes.removed.isEmpty)
        #expect(problems("key").count == 1 && problems("key").allSatisfy { $0.contains(two.path("key")) })
        #expect(problems("other").isEmpty)
        #expect(two.alarm(Alarms.rules.incomplete.id)?.message.contains(two.path("key")) == true)
        #expect(one.load(["c.yaml": rule("r3")]).isActive, "also on the node whose files ask for it")
        try two.wait { two.running.contains("r3@3") }
        // A secret whose file is there is taken anew meanwhile.
        two.write("other", "second")
        #expect(two.load().changes.changed == ["other"])
        two.write("key", "second")
        #expect(two.load().changes.changed == ["key"])
        #expect(two.alarm(Alarms.rules.incomplete.id) == nil && problems("key").isEmpty)
    }

    @Test func `Without a quorum what runs goes on, and the change comes through later`() throws {
        let one = try Rig("n1@h", log)
        one.load(["a.yaml": rule("r1")])
        log.state.withLock { $0.hasQuorum = false }
        let report = one.load(["b.yaml": rule("r2")])
        #expect("\(try #require(report.refusal))".contains("no quorum"))
        #expect(one.running == ["r1@1"])
        #expect(one.alarm(Alarms.rules.notLoaded.id)?.message.contains("no quorum") == true)
        #expect(one.alarm(Alarms.rules.drift.id) == nil)
        log.state.withLock { $0.hasQuorum = true }
        try one.wait { one.running == ["r1@1", "r2@2"] }
        try one.wait { one.alarm(Alarms.rules.notLoaded.id) == nil }
    }

    @Test func `A node starts with what was committed, although its own files are wrong`() throws {
        let one = try Rig("n1@h", log)
        one.load(["a.yaml": rule("r1")])
        let two = try Rig("n2@h", log)
        let report = two.load(["a.yaml": "rules: {r1: {sql: SELEC}}"])
        #expect(!report.isActive && report.problems.hasErrors && report.generation == 1)
        #expect(two.running == ["r1@1"])
    }

    @Test func `An action that another node's files have is shown where it is missing`() throws {
        let one = try Rig("n1@h", log)
        let two = try Rig("n2@h", log)
        let uses = "rules: {r1: {sql: SELECT * FROM \"t\", actions: [\"file:shared\"]}}\n"
        #expect(one.load(["a.yaml": "actions: {file: {shared: {path: x}}}\n" + uses]).isActive)
        let report = two.load(["b.yaml": uses.replacing("r1", with: "r2")])
        #expect(report.problems.first?.hint?.contains("n1@h (\(one.path("a.yaml")):1)") == true)
    }

    @Test func `Files that are refused are an alarm, although the cluster has had no rules yet`() throws {
        let one = try Rig("n1@h", log)
        #expect(one.load().isActive)
        #expect(!one.load(["a.yaml": "rules: {r1: {sql: SELEC}}"]).isActive)
        #expect(one.alarm(Alarms.rules.notLoaded.id) != nil)
        #expect(one.load(["a.yaml": rule("r1")]).isActive)
        #expect(one.alarm(Alarms.rules.notLoaded.id) == nil)
    }

    @Test func `A command's rules are checked as a whole, committed, shown and rolled back`() throws {
        let one = try Rig("n1@h", log)
        let two = try Rig("n2@h", log, readsFiles: false)
        func file(_ text: String) -> [RuleFileContent] {
            [RuleFileContent(path: "rules/a.yaml", bytes: Array(text.utf8))]
        }
        var options = RuleEditor.ApplyOptions()
        options.isDryRun = true
        #expect(try two.rules.editor.apply(file(rule("r1")), options).difference.added == ["rule:r1"])
        #expect(one.store.state.rules.number == 0, "it was a trial")
        options.isDryRun = false
        #expect(try two.rules.editor.apply(file(rule("r1")), options).generation == 1)
        #expect(two.running == ["r1@1"])
        try one.wait { one.running == ["r1@1"] }
        #expect(throws: ControlError.self) {
            try two.rules.editor.apply(file("rules: {r1: {sql: SELEC}}"), options)
        }
        #expect(one.store.state.rules.number == 1)
        _ = try two.rules.editor.apply(file(rule("r1", "SELECT qos FROM \"t/#\"")), options)
        #expect(two.rules.editor.exported().map(\.file.path) == ["rules/a.yaml"])
        #expect(two.rules.editor.history().map(\.generation.number) == [2, 1])
        let back = try two.rules.editor.rollBack(to: 1, by: "test")
        #expect(back.generation == 3 && back.difference.changed == ["rule:r1"])
        #expect(two.rules.ruleStatuses.first?.sql == "SELECT topic FROM \"t/#\"")
        options.prunes = true
        #expect(try two.rules.editor.apply([], options).difference.removed == ["rule:r1"])
        #expect(two.running.isEmpty)
    }

    @Test func `A command's rules do not wait for a secret of others that were applied before`() throws {
        let one = try Rig("n1@h", log)
        one.write("key", "first")
        let hook = "rules: {hook: {sql: SELECT * FROM \"t\", description: \"${file:\(one.path("key"))}\", actions: []}}"
        func file(_ name: String, _ text: String) -> [RuleFileContent] {
            [RuleFileContent(path: name, bytes: Array(text.utf8))]
        }
        let options = RuleEditor.ApplyOptions()
        _ = try one.rules.editor.apply(file("a.yaml", hook), options)
        one.write("key", nil)
        // This node has never had it.
        let two = try Rig("n2@h", log)
        #expect(try two.rules.editor.apply(file("b.yaml", rule("r2")), options).difference.added == ["rule:r2"])
        #expect(two.running == ["r2@2"] && two.rules.missingRules.map(\.id) == ["hook"])
        try one.wait { one.running == ["hook@1", "r2@2"] }
    }

    @Test func `Commands that apply other files at the same time do not refuse each other`() throws {
        let one = try Rig("n1@h", log)
        let two = try Rig("n2@h", log)
        let managers = [one.rules, two.rules]
        let files = (0..<6).map { RuleFileContent(path: "\($0).yaml", bytes: Array(rule("r\($0)").utf8)) }
        DispatchQueue.concurrentPerform(iterations: files.count) { index in
            #expect(throws: Never.self) {
                try managers[index % 2].editor.apply([files[index]], RuleEditor.ApplyOptions())
            }
        }
        for node in [one, two] { try node.wait { node.running.count == files.count } }
    }

    @Test func `A rule that was taken over and is given up runs as its file has it`() throws {
        let one = try Rig("n1@h", log)
        one.load(["a.yaml": rule("r1")])
        var options = RuleEditor.ApplyOptions()
        options.takesOver = true
        let other = RuleFileContent(path: "b.yaml", bytes: Array(rule("r1", "SELECT qos FROM \"t/#\"").utf8))
        _ = try one.rules.editor.apply([other], options)
        try one.wait { one.alarm(Alarms.rules.drift.id) != nil }
        #expect(one.alarm(Alarms.rules.drift.id)?.message.contains("sluice rules apply") == true)
        options.prunes = true
        let applied = try one.rules.editor.apply([], options)
        #expect(applied.difference.changed == ["rule:r1"] && applied.returned.map(\.owner) == ["n1@h"])
        #expect(one.running == ["r1@3"])
        try one.wait { one.alarm(Alarms.rules.drift.id) == nil }
    }

    @Test func `A rollback stays over a restart with the same files, as a drift`() throws {
        let one = try Rig("n1@h", log)
        one.load(["a.yaml": rule("r1")])
        one.load(["a.yaml": rule("r1", "SELECT qos FROM \"t/#\"")])
        _ = try one.rules.editor.rollBack(to: 1, by: "test")
        #expect(one.load().isActive)
        #expect(one.store.state.rules.number == 3)
        try one.wait { one.alarm(Alarms.rules.drift.id) != nil }
        // A reload by hand hands them in again.
        #expect(one.rules.load(again: true).generation == 4)
    }
}
