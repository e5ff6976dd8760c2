import ConfigSchema
import JSONTree
import RuleFiles
import Sinks
import Testing

/// A declared key without members, in one of the forms in which it can be written.
private struct Leaf: CustomTestStringConvertible {
    let kind: RuleObjectDocument.Kind
    let type: String
    let path: [String]
    let field: any ConfigField

    var testDescription: String { "\(kind) \(type): \(path.joined(separator: "."))" }

    /// Of every registered type: named, and inline with and without `parameters`.
    static var all: [Leaf] {
        var leaves = SinkRegistry.connectors.flatMap { below($0.fields, .connector, $0.name, []) }
        for type in SourceRegistry.all { leaves += below(type.fields, .source, type.typeName, []) }
        for type in SinkRegistry.all {
            leaves += below(type.actionFields, .action, type.name, [])
            guard type.hasInlineForm else { continue }
            let sets = [type.actionFields] + (type.connectorFields.map { [$0] } ?? [])
            let flat = sets + sets.flatMap { $0.field(named: "parameters")?.shape.mappings ?? [] }
            for name in [type.name] + type.aliases {
                leaves += flat.flatMap { below($0, .rule, "", ["actions", name]) }
            }
        }
        return leaves
    }

    static func below(_ set: FieldSet, _ kind: RuleObjectDocument.Kind, _ type: String, _ path: [String]) -> [Leaf] {
        set.fields.flatMap { field in
            ([field.name] + field.aliases).flatMap { name -> [Leaf] in
                let mappings = field.shape.mappings + (field.nested.map { [$0] } ?? [])
                guard mappings.isEmpty else { return mappings.flatMap { below($0, kind, type, path + [name]) } }
                return [Leaf(kind: kind, type: type, path: path + [name], field: field)]
            }
        }
    }

    /// Whether an administrator gets a text that is written here.
    var isShownToAdministrators: Bool {
        DefinitionKey(kind, type: type).masked(definition(at: path)).text.contains("canary")
    }

    var isShownToViewers: Bool { viewerGets(DefinitionKey(kind, type: type), definition(at: path)) }

}

private func definition(at path: [String]) -> JSONValue {
    path.reversed().reduce(JSONValue.string("canary")) { .object([$1: $0]) }
}

/// Whether a viewer gets all of a definition that has one member at each level.
private func viewerGets(_ key: DefinitionKey, _ value: JSONValue) -> Bool {
    switch key.visibility(of: value) {
    case .all: true
    case .parts: (value.members ?? [:]).contains { viewerGets(key.member($0.key), $0.value) }
    case .nothing, .origin, .names: false
    }
}

struct DefinitionKeyTests {
    @Test func `every declared secret is masked for everyone in each of its forms`() {
        let secrets = Leaf.all.filter { $0.field.isSecret }
        let paths = Set(secrets.map { $0.path.joined(separator: ".") })
        #expect(paths.isSuperset(of: ["parameters.token", "actions.influxdb.token", "actions.webhook.auth.bearer"]))
        #expect(secrets.filter { $0.isShownToAdministrators || $0.isShownToViewers }.map(\.testDescription) == [])
    }

    @Test func `a key that is named like a credential is declared as a secret`() {
        let harmless: Set = [
            "key", "order_key", "access_key_id", "token_url", "on_auth_error", "kafka_ext_header_key",
        ]
        let undeclared = Leaf.all.filter {
            CredentialName.isOne($0.field.name) && !$0.field.isSecret && !($0.field is UnsupportedField)
                && !harmless.contains($0.field.name)
        }
        #expect(undeclared.map(\.testDescription) == [])
    }

    @Test func `viewers get no user name, client id or file of a key`() {
        let names: Set = ["username", "clientid", "client_id", "access_key_id", "keyfile"]
        #expect(Leaf.all.filter { names.contains($0.field.name) && $0.isShownToViewers }.map(\.testDescription) == [])
    }

    @Test func `a connector with a secret says which keys decide who receives it`() {
        for connector in SinkRegistry.connectors {
            let fields = Leaf.below(connector.fields, .connector, connector.name, []).map(\.field)
            guard fields.contains(where: { $0.isSecret }) else { continue }
            let destinations = fields.filter { $0.traits.contains(.destination) }.map { $0.name }
            #expect(destinations.contains { $0 != "proxy" }, "\(connector.name)")
            #expect(DefinitionKey.destinationNames.isSuperset(of: destinations))
        }
    }

    @Test func `a viewer gets a value by its type, a text only if it is plain, and no unknown key`() {
        let connector = DefinitionKey(.connector, type: "mqtt")
        #expect(viewerGets(connector, ["max_inflight": 5]))
        #expect(viewerGets(connector, ["keepalive": "5s"]))
        #expect(viewerGets(connector, ["ssl": ["verify": "verify_none"]]))
        #expect(viewerGets(connector, ["will": ["topic": "status"]]))
        #expect(!viewerGets(connector, ["will": ["payload": "gone"]]))
        #expect(!viewerGets(connector, ["clientid_prefix": "site"]))
        #expect(!viewerGets(connector, ["x-topic": 5]))
        #expect(!viewerGets(DefinitionKey(.connector, type: "unknown"), ["server": "host"]))
    }

    @Test func `one type's secret is an ordinary name in another's template`() {
        var payload: JSONValue = ["token": "${token}", "password_changed": "${changed}", "secret_level": 3]
        payload["password"] = "written"
        let shown = DefinitionKey(.action, type: "mqtt").masked(["parameters": ["payload": payload]])
        payload["password"] = "******"
        #expect(shown == ["parameters": ["payload": payload]])
    }

    @Test func `a viewer gets only the times of a rule's metadata, and no note`() {
        let rule = DefinitionKey(.rule, type: "")
        #expect(viewerGets(rule, ["metadata": ["created_at": 1]]))
        #expect(viewerGets(rule, ["metadata": ["last_modified_at": 1]]))
        #expect(!viewerGets(rule, ["metadata": ["name": "canary"]]))
        #expect(!viewerGets(rule, ["metadata": "canary"]))
        #expect(!viewerGets(rule, ["x-note": ["description": "canary"]]))
    }
}
