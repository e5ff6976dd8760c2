import Dispatcher
package import JSONTree
import RowQueue
import RuleEngine
package import RuleFiles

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

    var notFound: ControlError {
        ControlError(.notFound, "there is no \(kind.rawValue) \"\(type.isEmpty ? "" : type + ":")\(name)\"")
    }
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
    /// Its SQL and templates have this version. It is nil for a connector or a source.
    package var version: Int?
    /// Changes with the definition.
    package var revision: String

    init(_ entry: RuleCatalog.Entry) {
        (kind, type, name) = (entry.document.kind, entry.document.type, entry.document.name)
        id = String(entry.document.id.drop { $0 != ":" }.dropFirst())
        (origin, revision) = (entry.origin, entry.revision)
        definition = entry.document.maskedValue
        version = kind.hasVersion ? entry.document.version.number : nil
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
        PreviewOperations.preview, EditOperations.check, EditOperations.plan, EditOperations.apply,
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
        ObjectRecord(try plane.rules.editor.catalog.entry(key))
    }

    package static let put = ControlOperation<PutRequest, ObjectRecord>.change("objects.put", audit: \.key.id) {
        plane, caller, request in
        try commit(plane, caller) { editor throws(ControlError) in
            try editor.put(request.key, request.definition, mode: request.mode, revision: request.revision)
        }
        return try show.body(plane, caller, request.key)
    }

    package static let delete = ControlOperation<DeleteRequest, Done>.change("objects.delete", audit: \.key.id) {
        plane, caller, request in
        try commit(plane, caller) { editor throws(ControlError) in
            try editor.delete(request.key, detach: request.detach == true)
        }
        return Done()
    }

    package static let enable = ControlOperation<EnableRequest, Done>.change(
        "objects.enable", audit: { "\($0.key.id) \($0.enable)" }
    ) { plane, caller, request in
        try commit(plane, caller) { editor throws(ControlError) in try editor.setEnabled(request.enable, request.key) }
        return Done()
    }

    /// Sends one real request from a draft. Nothing is stored.
    package static let testWebhook = ControlOperation<WebhookTest, SinkOperations.TestResult>.change(
        "webhooks.test", audit: { $0.name ?? "" }
    ) { plane, caller, request in
        let stored = request.name.flatMap {
            APIRuleSet(plane.rules.editor.catalog).documents[ObjectKey(kind: .webhook, name: $0).id]
        }
        var draft = RuleObjectDocument(.webhook, name: "test", value: request.definition)
        try draft.takeVersion(orThatOf: stored)
        draft.value = try RuleSecrets.restored(draft, from: stored)
        draft.value["enable"] = nil
        guard let action = try plane.rules.editor.compile(drafts: [draft]).actions.first else {
            throw ControlError(.rejected, "the webhook has no URL")
        }
        return try SinkRuntime.withSink(action.sinkDefinition(dataDirectory: "/", stores: false), logger: plane.logger)
        {
            sink throws(SinkFailure) in try SinkOperations.sendTest(sink, row: request.row?.text, caller)
        }
    }

    private static func commit(
        _ plane: ControlPlane, _ caller: Caller, _ body: (inout ObjectEditor) throws(ControlError) -> Void
    ) throws {
        try plane.rules.editor.editAPIObjects(by: caller.signature(local: "sluice ctl"), body)
    }
}
