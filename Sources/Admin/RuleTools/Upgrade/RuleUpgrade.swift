import Buffers
package import ConfigSchema
import RuleEngine
package import RuleFiles
import Windows

/// Rewrites rule files for version 2, and tells what that does to the running rules. The caller writes the files.
package struct RuleUpgrade {
    /// What the author should check, or why a file cannot be rewritten.
    package struct Remark: Encodable, Hashable, CustomStringConvertible {
        let file: String
        let line: Int
        let severity: String
        let message: String

        init(_ message: String, at node: YAMLNode, isError: Bool = false) {
            file = node.source.name
            line = node.start.line
            severity = isError ? "error" : "note"
            self.message = message
        }

        package var description: String { "\(file):\(line): \(severity): \(message)" }
    }

    /// What becomes of a rule's windows, alerts and remembered values.
    package struct StateEffect: Encodable {
        enum Effect: String, Encodable { case kept, inherited, reset }

        let rule: String
        let effect: Effect

        package var sentence: String {
            switch effect {
            case .kept: "\(rule) keeps its state"
            case .inherited: "\(rule) keeps the state of its keys, except for functions whose argument changes"
            case .reset:
                "the state of \(rule) starts anew: its open windows give their rows, and its keys are forgotten"
            }
        }
    }

    /// All files with their definitions, in one of the versions.
    package struct Side {
        package let sources: [SourceFile]
        package let loaded: LoadedRules
    }

    package let before: Side
    package let after: Side
    package private(set) var remarks: [Remark] = []

    /// - Parameters:
    ///   - loaded: those files, without errors.
    ///   - isChosen: whether to rewrite a file. The others only define what it needs.
    package init(
        _ sources: [SourceFile], _ loaded: LoadedRules, options: RuleFileLoader.LoadOptions,
        isChosen: (SourceFile) -> Bool = { _ in true }
    ) {
        var found: [Remark] = []
        let templates = loaded.definition.templateNodes
        let rewritten = sources.map { source in
            AttachedData.isPart(source) || !isChosen(source)
                ? source : Self.rewrite(source, templates, loaded.interpolator, &found)
        }
        before = Side(sources: sources, loaded: loaded)
        after = Side(sources: rewritten, loaded: RuleFileLoader.load(rewritten, options))
        remarks = (found + endangeredBacklogs).uniqued()
    }

    /// The files that change.
    package var files: [(old: SourceFile, new: SourceFile)] { zip(before.sources, after.sources).filter { $0 !== $1 } }

    package var isValid: Bool { after.loaded.isValid && !remarks.contains { $0.severity == "error" } }

    /// The enabled rules, in both versions.
    var rules: [(old: RuleDefinition, new: RuleDefinition)] {
        before.loaded.definition.rules.filter(\.isEnabled).compactMap { old in
            after.loaded.definition.rule(old.id).map { (old, $0) }
        }
    }

    /// For each rule that has state, and changes.
    package var stateEffects: [StateEffect] {
        rules.filter { $0.version != $1.version }.compactMap { old, new in
            guard let earlier = old.state, let later = new.state else {
                return old.state == nil && old.gate == nil ? nil : StateEffect(rule: old.id, effect: .reset)
            }
            let isKept = later.fingerprint == earlier.fingerprint
            return StateEffect(
                rule: old.id, effect: isKept ? .kept : later.inherits(from: earlier) ? .inherited : .reset)
        }
    }

    /// - Returns: the same file if it has version 2, or cannot be rewritten.
    private static func rewrite(
        _ source: SourceFile, _ templates: [YAMLNode], _ interpolator: Interpolator?, _ remarks: inout [Remark]
    ) -> SourceFile {
        var upgrade = DocumentUpgrade(of: source, templates: templates, interpolator: interpolator)
        var version = RuleVersion.unversioned
        var first: YAMLNode?
        let documents = YAMLParser.parse(source).documents.map { document -> (old: YAMLNode, new: YAMLNode) in
            version = document.statedVersion ?? version
            guard version < .v2, document.entries?.isEmpty == false else { return (document, document) }
            defer { first = first ?? document }
            return (document, upgrade.upgraded(document, from: version, statesVersion: first == nil))
        }
        remarks += upgrade.remarks
        guard let first, !upgrade.remarks.contains(where: { $0.severity == "error" }) else { return source }
        do throws(YAMLEdits.Refusal) { return try YAMLPatch.apply(documents, to: source) } catch {
            let message = "this file cannot be rewritten: \(error.reason); upgrade it by hand"
            remarks.append(Remark(message, at: first, isError: true))
            return source
        }
    }

    /// A queue finds its edited action by name or by destination, so two inline actions that lack names and share a
    /// destination would lose theirs. [ADR-0037]
    private var endangeredBacklogs: [Remark] {
        rules.compactMap { old, new in
            let edited = zip(old.actions, new.actions).compactMap { earlier, later -> (RuleActionUse, String)? in
                guard case .action(let id) = earlier.kind, let action = before.loaded.definition.action(id),
                    action.owner != nil, action.inlineName == nil, earlier.node.writtenJSON != later.node.writtenJSON
                else { return nil }
                return (earlier, action.type + action.writtenDestination.hash)
            }
            guard let (use, _) = edited.first(where: { one in edited.count { $0.1 == one.1 } > 1 }) else { return nil }
            let message =
                "several actions of \(old.id) have this destination and would change, so their queued rows could not "
                + "follow them; give each a name, let the broker load that, and run this command again"
            return Remark(message, at: use.node, isError: true)
        }
    }
}
