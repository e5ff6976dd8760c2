import Buffers
import RowQueue
import RuleFiles
package import RuleSets

/// Finds sinks by what users call them: `type:name`, a name, an inline action's `name`, a short form's name, or a rule's id.
package enum SinkNames {
    /// - Returns: several for a rule with several sinks, or for a name that several have.
    static func find(_ name: String, among sinks: [SinkDescription]) -> [SinkDescription] {
        let tests: [(SinkDescription) -> Bool] =
            candidates(for: name).map { name in { $0.id == name || $0.name == name } } + [
                { sink in sink.alias.map { $0 == name || "\(sink.type):\($0)" == name } ?? false },
                { $0.rules.contains(name) },
            ]
        return tests.lazy.map { sinks.filter($0) }.first { !$0.isEmpty } ?? []
    }

    /// - Throws: unless the name stands for exactly one.
    package static func one(_ name: String, among sinks: [SinkDescription]) throws(ControlError) -> SinkDescription {
        let found = find(name, among: sinks)
        guard let first = found.first else { throw notFound(name, among: sinks.map(\.id)) }
        guard found.count == 1 || candidates(for: name).contains(first.name) else {
            throw ControlError(
                .conflict,
                "\"\(name)\" matches several actions: \(found.map(\.id).joined(separator: ", "))\nNext: name one of them"
            )
        }
        return first
    }

    /// The ids among those of removed actions that the name stands for.
    static func find(_ name: String, amongIDs ids: [String]) -> [String] {
        let names = candidates(for: name)
        return ids.filter { id in
            let own = String(id.drop { $0 != ":" }.dropFirst())
            return id == name || names.contains(own) || own.contains("~") && own.prefix { $0 != "~" } == name
        }
    }

    /// The ids under which the rules with that name have dead letters of their own.
    static func ruleLetters(named name: String, among rules: [String]) -> [String] {
        rules.map(DeadLetter.sink(ofRule:)).filter { id in
            [id, ShortForm.naming(id), displayName(of: id), String(id.drop { $0 != ":" }.dropFirst())].contains(name)
        }
    }

    /// Whether it is the id of an action that is defined with that name.
    static func isNamed(_ id: String, _ name: String) -> Bool { id.drop { $0 != ":" }.dropFirst() == name }

    static func notFound(_ name: String, among ids: [String]) -> ControlError {
        ControlError(
            .notFound,
            "there is no action \"\(name)\"; the actions are: \(ids.prefix(50).map(ShortForm.naming).joined(separator: ", "))"
        )
    }

    /// What the user calls a sink: the name of a short form or of an action, or `<rule> #<n>` for an inline action.
    static func displayName(of id: String) -> String {
        ShortForm.naming(String(id.drop { $0 != ":" }.dropFirst())).replacing("~", with: " #")
    }

    private static func candidates(for name: String) -> [String] {
        [name] + RuleObjectDocument.ruleIDs(forName: name).dropFirst().map { $0 + "~1" }
    }
}
