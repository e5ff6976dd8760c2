import Dispatcher
package import JSONTree
import RowQueue
import RuleFiles
import Sinks

/// Tests a draft of a connector, an action, a source, or the inline action that is first in a rule. Nothing is stored,
/// and no row is sent. [EMQX: connectors_probe, actions_probe]
package enum ProbeOperations {
    package struct Draft: ControlMessage {
        package var key: ObjectKey
        package var definition: JSONValue

        package init(key: ObjectKey, definition: JSONValue) {
            self.key = key
            self.definition = definition
        }
    }

    static let all: [any AnyControlOperation] = [probe]

    private static let timeout = Duration.seconds(15)

    /// Checks the draft as a change would, and opens a connection to its server.
    package static let probe = ControlOperation<Draft, Done>.change("objects.probe", audit: \.key.id) {
        plane, _, draft in
        let documents = try documents(for: draft, among: APIRuleSet(plane.rules.editor.catalog).documents)
        // Other types write files, which a test must not create.
        guard let action = try plane.rules.editor.compile(drafts: documents).actions.first,
            action.sinkType.probeParameters != nil
        else { return Done() }
        let state = try SinkRuntime.withSink(
            action.sinkDefinition(dataDirectory: "/", stores: false), logger: plane.logger
        ) { sink in
            let deadline = ContinuousClock.now + timeout
            sink.probe()
            while sink.status().state == .connecting, ContinuousClock.now < deadline { blockingSleep(seconds: 0.01) }
            return sink.status().state
        }
        if case .disconnected(let reason) = state { throw ControlError(.rejected, reason) }
        guard state == .connected else { throw ControlError(.rejected, "the receiver did not answer in time") }
        return Done()
    }

    /// The draft, with the connector or the action that it needs to run.
    private static func documents(for draft: Draft, among stored: [String: RuleObjectDocument]) throws(ControlError)
        -> [RuleObjectDocument]
    {
        var document = draft.key.document(draft.definition)
        document.value = try RuleSecrets.restored(document, from: stored[document.id])
        if document.kind == .rule, let named = document.actionItems.first.flatMap({ NamedAction($0, name: "probe") }) {
            document = named.connector ?? named.action
        }
        document.value["enable"] = nil
        // The probe must not take over the session of the running action.
        document.value["clientid"] = nil
        guard document.kind != .connector else { return [document] + action(probing: document) }
        guard let name = document.value["connector"]?.string else { return [document] }
        guard var connector = stored[ObjectKey(kind: .connector, type: document.type, name: name).id] else {
            throw ControlError(.rejected, "the API has no connector \(document.type):\(name)")
        }
        connector.value["enable"] = nil
        return [document, connector] + (document.kind == .source ? action(probing: connector) : [])
    }

    private static func action(probing connector: RuleObjectDocument) -> [RuleObjectDocument] {
        guard let parameters = SinkRegistry.type(named: connector.type)?.probeParameters else { return [] }
        let action: JSONValue = [
            "connector": .string(connector.name), "parameters": .object(parameters.mapValues(JSONValue.string)),
        ]
        return [RuleObjectDocument(.action, type: connector.type, name: "probe", value: action)]
    }
}
