import Dispatcher
package import JSONTree
import RowQueue
import RuleFiles

/// Several changes of the API's objects in one commit, and what they would do to queued rows.
package enum EditOperations {
    package struct Edit: ControlMessage {
        package enum Verb: String, ControlMessage, CaseIterable {
            case create, update, delete, enable, disable, rename, duplicate
            /// Creates a named action from a rule's inline action, or from a webhook.
            case share
        }

        package var verb: Verb
        package var key: ObjectKey
        /// For `create` and `update`: all its keys.
        package var definition: JSONValue?
        /// For `update`: the change is refused unless the object has this revision.
        package var revision: String?
        /// For `rename`, `duplicate` and `share`.
        package var name: String?
        /// For `share`: the action's index in the rule.
        package var index: Int?
    }

    package struct Effect: ControlMessage {
        package var action: String
        /// What the user calls it.
        package var name: String
        /// `changed`, `disabled`, `removed` or `resumed`; or `draining` if they are still sent after their rule is disabled.
        package var effect: String
        package var rows: Int
    }

    package struct Checked: ControlMessage {
        /// Why the edits would be refused; see ``FieldProblem``.
        package var problems: [JSONValue] = []
        /// Of each edit, with its secrets masked.
        package var definitions: [JSONValue]
    }

    private static let maxEdits = 16

    /// For a form, while the user types.
    package static let check = ControlOperation<[Edit], Checked>.query("objects.check", .administer) {
        plane, _, edits in
        var checked = Checked(
            definitions: edits.prefix(maxEdits).map { $0.key.document($0.definition ?? .null).maskedValue })
        do throws(ControlError) {
            try plane.rules.editor.checkAPIEdit { editor throws(ControlError) in try run(edits, &editor) }
        } catch { checked.problems = error.problems }
        return checked
    }

    /// Fails as ``apply`` would.
    package static let plan = ControlOperation<[Edit], [Effect]>.query("objects.plan", .administer) { plane, _, edits in
        let changes = try plane.rules.editor.planAPIEdit { editor throws(ControlError) in try run(edits, &editor) }
        let effects =
            changes.map { ($0.action, $0.effect.rawValue, $0.rows) }
            + draining(after: edits, plane.rules).filter { sink in !changes.contains { $0.action == sink.id } }
            .map { ($0.id, "draining", $0.clusterRows) }
        return effects.map { Effect(action: $0, name: SinkNames.displayName(of: $0), effect: $1, rows: $2) }
    }

    package static let apply = ControlOperation<[Edit], Done>.change(
        "objects.edit", audit: { $0.prefix(maxEdits).map(summary).joined(separator: ", ") }
    ) { plane, caller, edits in
        try plane.rules.editor.editAPIObjects(by: caller.signature(local: "sluice ctl")) {
            editor throws(ControlError) in
            try run(edits, &editor)
        }
        return Done()
    }

    /// The inline actions with queued rows whose rules the edits disable.
    private static func draining(after edits: [Edit], _ rules: RuleDeployment) -> [SinkStatus] {
        let disabled = edits.filter { $0.verb == .disable }.map(\.key.id)
        let ids = rules.active.sinkDescriptions.filter { disabled.contains("rule:\($0.owner ?? "")") }.map(\.id)
        return rules.active.sinkStatuses.filter { ids.contains($0.id) && !$0.isDraining && $0.clusterRows > 0 }
    }

    private static func summary(_ edit: Edit) -> String {
        "\(edit.verb) \(edit.key.document().label)" + (edit.name.map { " as \($0)" } ?? "")
    }

    private static func run(_ edits: [Edit], _ editor: inout ObjectEditor) throws(ControlError) {
        guard (1...maxEdits).contains(edits.count) else {
            throw ControlError(.rejected, "a request must have 1 to \(maxEdits) edits")
        }
        for edit in edits {
            switch edit.verb {
            case .create, .update:
                try editor.put(
                    edit.key, edit.definition ?? .null, mode: edit.verb == .create ? .create : .update,
                    revision: edit.revision)
            case .delete: try editor.delete(edit.key, detach: true)
            case .enable, .disable: try editor.setEnabled(edit.verb == .enable, edit.key)
            case .rename: try editor.rename(edit.key, to: edit.name ?? "")
            case .duplicate: try editor.duplicate(edit.key, as: edit.name ?? "")
            case .share: try editor.share(edit.key, index: edit.index, as: edit.name ?? "")
            }
        }
    }
}
