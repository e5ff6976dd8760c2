import Buffers
import ConfigSchema
import Dispatcher
package import JSONTree
import RowQueue
package import RuleFiles
import Sinks

/// Names a rule, action, connector or webhook. `type` is for actions and connectors.
package struct ObjectKey: ControlMessage {
    package var kind: RuleObjectDocument.Kind
    package var type: String = ""
    package var name: String

    package init(kind: RuleObjectDocument.Kind, type: String = "", name: String) {
        self.kind = kind
        self.type = type
        self.name = name
    }

    func document(_ value: JSONValue = [:]) -> RuleObjectDocument {
        RuleObjectDocument(kind, type: kind.typeName(type) ?? type, name: name, value: value)
    }

    var id: String { document().id }
}

/// An object as it is written, with its secrets masked.
package struct ObjectRecord: ControlMessage {
    package var kind: RuleObjectDocument.Kind
    package var type: String
    package var name: String
    /// The rule's id, or `type:name`.
    package var id: String
    /// `file:line`; nil for an object that the API may change.
    package var origin: String?
    package var definition: JSONValue
    /// Changes with the definition. Nil from a node of an earlier version.
    package var revision: String?

    fileprivate init(_ entry: RuleCatalog.Entry) {
        (kind, type, name) = (entry.document.kind, entry.document.type, entry.document.name)
        id = String(entry.document.id.drop { $0 != ":" }.dropFirst())
        (origin, revision) = (entry.origin, entry.revision)
        definition = RuleSecrets.masked(entry.document.value)
    }
}

/// Single rules, actions, connectors and webhooks, and trying them out.
package enum RuleObjectOperations {
    package struct Query: ControlMessage {
        package var kinds: [RuleObjectDocument.Kind]
        /// Only the objects that make these rules.
        package var rules: [String]?

        package init(kinds: [RuleObjectDocument.Kind], rules: [String]? = nil) {
            self.rules = rules
            self.kinds = kinds
        }
    }

    /// `merge` replaces only the given members, and creates the object if it is missing.
    package enum Mode: String, ControlMessage, CaseIterable { case create, update, merge }

    package struct PutRequest: ControlMessage {
        package var key: ObjectKey
        package var definition: JSONValue
        package var mode: Mode
        /// The change is refused unless the object has this revision.
        package var revision: String?

        package init(key: ObjectKey, definition: JSONValue, mode: Mode, revision: String? = nil) {
            self.revision = revision
            self.key = key
            self.definition = definition
            self.mode = mode
        }
    }

    package struct DeleteRequest: ControlMessage {
        package var key: ObjectKey
        /// Whether to take an action out of the rules that use it.
        package var detach: Bool?

        package init(key: ObjectKey, detach: Bool? = nil) {
            self.key = key
            self.detach = detach
        }
    }

    package struct EnableRequest: ControlMessage {
        package var key: ObjectKey
        package var enable: Bool

        package init(key: ObjectKey, enable: Bool) {
            self.key = key
            self.enable = enable
        }
    }

    package struct WebhookTest: ControlMessage {
        /// A stored webhook whose secrets stand for `******`.
        package var name: String?
        package var definition: JSONValue
        package var row: JSONValue?

        package init(name: String? = nil, definition: JSONValue, row: JSONValue? = nil) {
            self.name = name
            self.definition = definition
            self.row = row
        }
    }

    static let all: [any AnyControlOperation] = [
        list, show, put, delete, enable, testWebhook, SQLOperations.check, SQLOperations.test,
        PreviewOperations.preview,
    ]

    /// By id.
    package static let list = ControlOperation<Query, [ObjectRecord]>.query("objects.list") { plane, _, query in
        let ids = query.rules.map { Set($0.map { "rule:\($0)" }) }
        return plane.rules.editor.catalog.entries.filter { ids?.contains($0.key) ?? true }.sorted { $0.key < $1.key }
            .map(\.value).filter {
                query.kinds.contains($0.document.kind)
            }
            .map(ObjectRecord.init)
    }

    package static let show = ControlOperation<ObjectKey, ObjectRecord>.query("objects.show") { plane, _, key in
        ObjectRecord(try entry(key, in: plane.rules.editor.catalog))
    }

    package static let put = ControlOperation<PutRequest, ObjectRecord>.change("objects.put", audit: \.key.id) {
        plane, caller, request in
        guard let members = request.definition.members else {
            throw ControlError(.rejected, "the definition must be a JSON object")
        }
        try edit(plane, caller) { set throws(ControlError) in
            if let revision = request.revision { try require(revision, of: request.key, in: set.catalog) }
            let kept = request.mode == .merge ? set.documents[request.key.id]?.value.members ?? [:] : [:]
            var document = request.key.document(.object(kept.merging(members) { $1 }.filter { $0.value != .null }))
            let exists = set.catalog.entries[document.id] != nil
            guard !exists || request.mode != .create else {
                _ = try set.editable(document.id)
                throw ControlError(.alreadyExists, "\(document.label) already exists")
            }
            guard exists || request.mode != .update else { throw notFound(request.key) }
            if let previous = try set.editable(document.id), previous.kind != document.kind {
                throw ControlError(
                    .conflict,
                    "\(document.id) is a \(previous.kind.rawValue)\nNext: change it through /\(previous.kind.root)")
            }
            if document.kind == .rule { stamp(&document, previous: set.documents[document.id]) }
            try set.put(document)
        }
        return try show.body(plane, caller, request.key)
    }

    package static let delete = ControlOperation<DeleteRequest, Done>.change("objects.delete", audit: \.key.id) {
        plane, caller, request in
        try edit(plane, caller) { set throws(ControlError) in
            let document = try entry(request.key, in: set.catalog).document
            _ = try set.editable(document.id)
            try releaseDependents(of: document, in: &set, detach: request.detach == true)
            set.remove(document.id)
        }
        return Done()
    }

    package static let enable = ControlOperation<EnableRequest, Done>.change(
        "objects.enable", audit: { "\($0.key.id) \($0.enable)" }
    ) { plane, caller, request in
        try edit(plane, caller) { set throws(ControlError) in
            var document = try entry(request.key, in: set.catalog).document
            document.value["enabled"] = nil
            document.value["enable"] = .boolean(request.enable)
            try set.put(document)
        }
        return Done()
    }

    /// Sends one real request from a draft. Nothing is stored.
    package static let testWebhook = ControlOperation<WebhookTest, SinkOperations.TestResult>.change(
        "webhooks.test", audit: { $0.name ?? "" }
    ) { plane, caller, request in
        let stored = request.name.flatMap {
            APIRuleSet(plane.rules.editor.catalog).documents[ObjectKey(kind: .webhook, name: $0).id]
        }
        var draft = RuleObjectDocument(
            .webhook, name: "test", value: try RuleSecrets.restored(request.definition, from: stored?.value))
        draft.value["enable"] = nil
        guard let action = try plane.rules.editor.compile(drafts: [draft]).actions.first else {
            throw ControlError(.rejected, "the webhook has no URL")
        }
        return try SinkRuntime.withSink(action.sinkDefinition(dataDirectory: "/", stores: false), logger: plane.logger)
        {
            sink throws(SinkFailure) in try SinkOperations.sendTest(sink, row: request.row?.text, caller)
        }
    }

    private static func edit(
        _ plane: ControlPlane, _ caller: Caller, _ body: (inout APIRuleSet) throws(ControlError) -> Void
    ) throws {
        try plane.rules.editor.editAPIObjects(by: caller.signature(local: "sluice ctl"), body)
    }

    private static func entry(_ key: ObjectKey, in catalog: RuleCatalog) throws(ControlError) -> RuleCatalog.Entry {
        let found = key.kind == .rule ? catalog.rule(named: key.name) : catalog.entries[key.id]
        guard let found, key.kind == .rule || found.document.kind == key.kind else { throw notFound(key) }
        return found
    }

    private static func require(_ revision: String, of key: ObjectKey, in catalog: RuleCatalog) throws(ControlError) {
        let current = catalog.entries[key.id]?.revision
        guard current != revision else { return }
        throw ControlError(
            .conflict,
            "the \(key.kind.rawValue) \"\(key.name)\" was \(current == nil ? "deleted" : "changed") concurrently\nNext: read it again"
        )
    }

    private static func notFound(_ key: ObjectKey) -> ControlError {
        ControlError(
            .notFound, "there is no \(key.kind.rawValue) \"\(key.type.isEmpty ? "" : key.type + ":")\(key.name)\"")
    }

    /// Keeps EMQX's `created_at` and `last_modified_at` in the rule's metadata. An unchanged rule keeps both.
    private static func stamp(_ rule: inout RuleObjectDocument, previous: RuleObjectDocument?) {
        let now = JSONValue.integer(Int(WallClock.microseconds / 1000))
        var metadata = rule.value["metadata"] ?? [:]
        for key in ["created_at", "last_modified_at"] { metadata[key] = previous?.value["metadata"]?[key] ?? now }
        rule.value["metadata"] = metadata
        guard rule.value != previous?.value else { return }
        metadata["last_modified_at"] = now
        rule.value["metadata"] = metadata
    }

    private static func releaseDependents(of object: RuleObjectDocument, in set: inout APIRuleSet, detach: Bool)
        throws(ControlError)
    {
        let users = set.documents.values.filter { document in
            switch object.kind {
            case .connector: document.connectorID == object.typedName
            case .action: document.value["actions"]?.items?.contains(where: object.isReferenced) == true
            case .source:
                document.value["sql"]?.string?.matches(of: /\$bridges\/([\w:-]+)/).contains { $0.1 == object.typedName }
                    == true
            case .rule, .webhook, .archive: false
            }
        }.sorted { $0.id < $1.id }
        guard users.isEmpty || detach && object.kind == .action else {
            let next = object.kind == .action ? "change them, or add also_delete_dep_actions=true" : "delete them first"
            throw ControlError(
                .rejected, "\(object.id) is used by \(users.map(\.id).joined(separator: ", "))\nNext: \(next)",
                details: [users[0].kind.root: .array(users.map { .string($0.name) })])
        }
        for var rule in users {
            rule.value["actions"] = .array(rule.value["actions"]?.items?.filter { !object.isReferenced(by: $0) } ?? [])
            try set.put(rule)
        }
    }
}

extension RuleObjectDocument {
    /// What messages call it: a short form goes by its own name, not by that of its rule.
    var label: String { kind == .webhook || kind == .archive ? "\(kind.rawValue):\(name)" : id }
    /// `http:alerts`.
    var typedName: String { "\(type):\(name)" }
    var isEnabled: Bool { value["enable"]?.boolean ?? true }
    /// Nil except for an action, a source or an archive that names a connector.
    var connectorID: String? {
        value["upload"]?["connector"]?.string.map { "s3:\($0)" }
            ?? (kind == .action || kind == .source ? value["connector"]?.string.map { "\(type):\($0)" } : nil)
    }

    /// Whether an entry of a rule's `actions` names this action.
    fileprivate func isReferenced(by item: JSONValue) -> Bool {
        let parts = (item.string ?? item["use"]?.string ?? "").split(separator: ":", maxSplits: 1).map(String.init)
        return parts.count == 2 && SinkRegistry.type(named: parts[0])?.name == type && parts[1] == name
    }
}
