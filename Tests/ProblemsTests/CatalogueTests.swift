import Foundation
import Problems
import Testing

@Suite struct CatalogueTests {
    @Test func `the manual and the dashboard have the catalogue's texts`() throws {
        let root = URL(fileURLWithPath: #filePath).deletingLastPathComponent().deletingLastPathComponent()
            .deletingLastPathComponent()
        let guide = try String(contentsOf: root.appendingPathComponent("docs/guide/alarms.md"), encoding: .utf8)
        for (path, text) in GeneratedFiles.all(guide: guide) {
            let file = root.appendingPathComponent(path)
            if ProcessInfo.processInfo.environment["UPDATE_DOCS"] != nil {
                try text.write(to: file, atomically: true, encoding: .utf8)
            }
            let isFresh = try String(contentsOf: file, encoding: .utf8) == text
            #expect(isFresh, "\(GeneratedFiles.command) rewrites \(path)")
        }
    }

    @Test func `each alarm has a name of its own, and texts in both languages`() {
        #expect(Alarms.all.first == Alarms.cluster.noQuorum.kind)
        #expect(Set(Alarms.all).count == Alarms.all.count)
        for kind in Alarms.all {
            #expect(AlarmID(name: kind.name).kind == kind)
            for text in [kind.title, kind.meaning] {
                let isChinese = text.chinese.unicodeScalars.contains { $0.properties.isIdeographic }
                #expect(!text.english.isEmpty && isChinese, "\(kind.name)")
            }
        }
    }

    @Test func `a name alone gives the kind and the subject with which its alarm was raised`() {
        let own = "listener:tcp:default:authentication:1:jwt"
        let raised: [String: Problem] = [
            "disk_full": Alarms.storage.diskFull((free: 1, needed: 2)),
            "node_down:n3@host": Alarms.cluster.nodeDown((member: "n3@host", observer: "n1@host")),
            "rule_removed/a:b": Alarms.rules.removed("a:b"),
            "action:http:a/b": Problem(Alarms.actions.down.kind, ofAction: "http:a/b", cause: "refused"),
            own: Alarms.clients.authentication((resource: own, listener: "tcp:default", entry: "1:jwt", reason: "")),
        ]
        for (name, problem) in raised {
            let parsed = AlarmID(name: name)
            #expect(problem.id.name == name)
            #expect(parsed.kind == problem.id.kind)
            #expect(parsed.subject == problem.id.subject)
        }
    }

    @Test func `an alarm of a later version is a problem under its own name`() {
        let id = AlarmID(name: "fan_broken:left")
        #expect(id.kind.name == "fan_broken")
        #expect(id.kind.severity == .problem)
        #expect(id.subject == "left")
        #expect(Problem(id.kind, ofAction: "http:a", cause: "").id.name == "fan_broken:http:a")
    }

    @Test func `a message has a next step only if its case has one`() {
        let unreadable = Alarms.storage.unreadable((file: "a", reason: "b"))
        #expect(unreadable.message == unreadable.cause + ". Next: check the disk")
        let failed = Alarms.storage.failed("b")
        #expect(failed.message == failed.cause)
    }
}
