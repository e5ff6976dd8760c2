package import JSONTree
import Synchronization

/// The built-in access lists: of a client, of a user, of all; in one file of the data directory.
/// [EMQX authz: built_in_database]
package final class BuiltInRules: AccessTable {
    package enum Subject: Sendable, Hashable {
        case clientID(String)
        case username(String)
        case all

        package var name: String {
            switch self {
            case .clientID(let id): "clientid \(id)"
            case .username(let name): "username \(name)"
            case .all: "all"
            }
        }

        // By bytes, as users are told apart: `String` takes different names for equal when Unicode does. [MQTT-1.5.4-1]
        package static func == (a: Subject, b: Subject) -> Bool { a.kind == b.kind && a.value.bytes == b.value.bytes }

        package func hash(into hasher: inout Hasher) {
            hasher.combine(kind)
            hasher.combine(value.bytes)
        }

        package var kind: String {
            switch self {
            case .clientID: "clientid"
            case .username: "username"
            case .all: "all"
            }
        }

        package var value: String {
            switch self {
            case .clientID(let text), .username(let text): text
            case .all: ""
            }
        }
    }

    private struct Entry: Sendable {
        var source: [JSONValue]
        var rules: AccessRules
    }

    static let fileName = "acl.json"

    private let path: String?
    private let entries: Mutex<[Subject: Entry]>

    /// The number of rules of all subjects.
    package var count: Int { entries.withLock { $0.values.reduce(0) { $0 + $1.source.count } } }

    package convenience init(path: String?) throws(AccessFailure) {
        guard let path, let bytes = try SecretFile.read(path) else {
            try self.init(path: path, content: nil)
            return
        }
        try self.init(path: path, content: (path, bytes))
    }

    /// - Parameter path: where changes are written.
    init(path: String?, content: (path: String, bytes: [UInt8])?) throws(AccessFailure) {
        self.path = path
        var known: [Subject: Entry] = [:]
        if let (path, bytes) = content {
            guard let list = JSONValue(bytes)?["acl"]?.items else {
                throw AccessFailure("the file \(path) is damaged: it is not an access list")
            }
            for (index, item) in list.enumerated() {
                do throws(AccessFailure) {
                    let (subject, entry) = try Self.entry(item)
                    known[subject] = entry
                } catch { throw AccessFailure("the file \(path) is damaged at entry \(index + 1): \(error)") }
            }
        }
        entries = Mutex(known)
    }

    /// `clientid x`, `username x`, `all`; nil for anything else.
    package static func subject(_ kind: String, _ name: String) -> Subject? {
        switch kind {
        case "clientid": name.isEmpty ? nil : .clientID(name)
        case "username": name.isEmpty ? nil : .username(name)
        case "all": .all
        default: nil
        }
    }

    /// The client's rules first, then its user's, then everybody's; nil when none applies.
    func decide(_ client: ClientAccess, _ request: AccessRequest) -> Bool? {
        firstMatch(client, request)?.isAllowed
    }

    /// The rule that decides, with its index in its subject's list.
    func firstMatch(_ client: ClientAccess, _ request: AccessRequest) -> (
        subject: Subject, index: Int, stored: JSONValue, isAllowed: Bool
    )? {
        let found = entries.withLock { entries in
            [.clientID(client.clientID), client.username.map { Subject.username($0) }, .all].compactMap { subject in
                subject.flatMap { subject in entries[subject].map { (subject, $0) } }
            }
        }
        for (subject, entry) in found {
            guard let index = entry.rules.firstMatch(client, request) else { continue }
            return (subject, index, entry.source[index], entry.rules.rules[index].permission == .allow)
        }
        return nil
    }

    /// Sorted by name.
    package var subjects: [Subject] {
        entries.withLock { $0 }.keys.map { ($0.name, $0) }.sorted { $0.0 < $1.0 }.map(\.1)
    }

    package func rules(for subject: Subject) -> [AccessRule] { entries.withLock { $0[subject]?.rules.rules ?? [] } }

    /// The content of the file.
    package var exported: JSONValue { Self.file(entries.withLock { $0 }) }

    /// With the rules as ``SubmittedRule`` reads them.
    package var list: [(subject: Subject, rules: [JSONValue])] {
        entries.withLock { $0 }.sorted { $0.key.name < $1.key.name }.map {
            ($0.key, $0.value.source.map(SubmittedRule.json(ofStored:)))
        }
    }

    package enum Change: Sendable {
        /// Behind those that the subject has.
        case add(SubmittedRule, Subject)
        /// Fails if the subject has rules.
        case create([SubmittedRule], Subject)
        case replace([SubmittedRule], Subject)
        case remove(Subject)
    }

    @discardableResult
    package func apply(_ changes: [Change]) throws(AccessFailure) -> Int {
        let result = entries.withLock { entries -> Result<Void, AccessFailure> in
            Result { () throws(AccessFailure) in
                var changed = entries
                for change in changes { _ = try Self.apply(change, to: &changed) }
                try write(changed)
                entries = changed
            }
        }
        try result.get()
        return changes.count
    }

    private static func apply(_ change: Change, to entries: inout [Subject: Entry]) throws(AccessFailure) -> Subject {
        switch change {
        case .add(let rule, let subject):
            entries[subject] = try entry((entries[subject]?.source ?? []) + [rule.stored])
            return subject
        case .create(_, let subject) where entries[subject] != nil:
            throw AccessFailure("rules for \(subject.name) already exist", .alreadyExists)
        case .create(let rules, let subject), .replace(let rules, let subject):
            entries[subject] = try entry(rules.map(\.stored))
            return subject
        case .remove(let subject):
            guard entries.removeValue(forKey: subject) != nil else {
                throw AccessFailure("there are no rules for \(subject.name)", .notFound)
            }
            return subject
        }
    }

    // MARK: The file

    private static func entry(_ source: [JSONValue]) throws(AccessFailure) -> Entry {
        do throws(AccessRuleError) { return Entry(source: source, rules: try AccessRules(.array(source))) } catch {
            throw AccessFailure("\(error)")
        }
    }

    private static func entry(_ item: JSONValue) throws(AccessFailure) -> (Subject, Entry) {
        guard let subject = subject(item["for"]?.string ?? "", item["name"]?.string ?? ""),
            let source = item["rules"]?.items
        else { throw AccessFailure("it has no valid \"for\" and \"name\", or no \"rules\"") }
        return (subject, try entry(source))
    }

    private static func item(_ subject: Subject, _ entry: Entry) -> JSONValue {
        .object(["for": .string(subject.kind), "name": .string(subject.value), "rules": .array(entry.source)])
    }

    private func write(_ entries: [Subject: Entry]) throws(AccessFailure) {
        if let path { try SecretFile.replace(path, with: Self.file(entries).encoded(pretty: true)) }
    }

    private static func file(_ entries: [Subject: Entry]) -> JSONValue {
        ["acl": .array(entries.sorted { $0.key.name < $1.key.name }.map { item($0, $1) })]
    }

    // MARK: AccessTable

    package func rows(for changes: [Change]) throws(AccessFailure) -> [AccessRow] {
        var entries = entries.withLock { $0 }
        var changed: [AccessRow] = []
        for change in changes {
            let subject = try Self.apply(change, to: &entries)
            changed.append(
                AccessRow(key: subject.name.bytes, value: entries[subject].map { Self.item(subject, $0).encoded() }))
        }
        return changed
    }

    package var rows: [AccessRow] {
        entries.withLock { $0 }.map { AccessRow(key: $0.name.bytes, value: Self.item($0, $1).encoded()) }
            + [AccessRow(key: [], value: [1])]
    }

    package func take(_ rows: [AccessRow], replacesAll: Bool) throws(AccessFailure) {
        var known = replacesAll ? [:] : entries.withLock { $0 }
        let removed = Set(rows.filter { $0.value == nil }.map(\.key))
        if !removed.isEmpty { known = known.filter { !removed.contains($0.key.name.bytes) } }
        let unreadable = Self.read(rows) { _, item throws(AccessFailure) in
            guard let item else { return }
            let (subject, entry) = try Self.entry(item)
            known[subject] = entry
        }
        entries.withLock { $0 = known }
        try Self.check(unreadable: unreadable, "access lists")
    }

    package func save() throws(AccessFailure) { try write(entries.withLock { $0 }) }
}
