import ConfigSchema
import EMQXSyntax

/// Applies `EMQX_…` variables to a configuration tree. Each one is obeyed or reported.
///
/// An environment that was made for EMQX has variables for features that Sluice lacks; those are ignored with a warning.
/// A variable that concerns access is never ignored: it goes into the tree, where an unknown key is an error.
struct EMQXVariables {
    static let prefix = "EMQX_"

    private(set) var root: YAMLNode
    private(set) var problems: [ConfigProblem] = []
    /// The file as JSON, to find its `${env:…}` references.
    private let file: String
    /// Every key of the configuration.
    private let fields: FieldSet
    private var keyCount = 0

    /// Keys that all variables together may set: each costs one reading of the configuration.
    private static let maxKeys = 1000
    /// Other names that EMQX's start script accepts.
    private static let aliases = ["EMQX_NODE_NAME": "EMQX_NODE__NAME", "EMQX_NODE_COOKIE": "EMQX_NODE__COOKIE"]
    private static let hints = [
        "EMQX_NAME": "set EMQX_NODE__NAME to name@host", "EMQX_HOST": "set EMQX_NODE__NAME to name@host",
    ]

    init(_ root: YAMLNode, fields: FieldSet) {
        self.root = root
        self.fields = fields
        file = root.json
    }

    mutating func apply(_ name: String, _ text: String) {
        let path = EnvironmentOverrides.path((Self.aliases[name] ?? name).dropFirst(Self.prefix.count))
        let source = SourceFile(name: name, text: text, isVariable: true)
        var variable = Override(path: path, value: EnvironmentOverrides.value(source, text))
        if path.count == 1, fields.field(named: path[0]) == nil, isReferenced(name) { return }
        if Self.isHOCON(variable.value, text) {
            do { variable = Override(path: path, value: try HOCONParser.value(source).node(from: source)) } catch {
                return problems.append(Self.unreadable(variable, text, error))
            }
        }
        if let problem = variable.erasesAccessSetting(in: root) { return problems.append(problem) }
        if let problem = variable.leaves.compactMap({ ImportPin.problem(of: $0, in: root) }).first {
            return problems.append(problem)
        }
        // A mapping replaces the key that it names, except a root: that would drop `authorization.sources`, say.
        if path.count > 1, variable.value.kind == .mapping, let current = variable.current(in: root) {
            var rest = variable.value
            rest.content = .mapping(
                AccessKeys.contains(path) ? [] : Self.accessEntries(of: current, at: path, replacedBy: rest))
            root = Override(path: path, value: rest).applied(to: root)
        }
        let leaves = variable.leaves
        keyCount += leaves.count
        guard keyCount <= Self.maxKeys else {
            let message = "exceeds the limit of \(Self.maxKeys) keys in EMQX_ variables"
            return problems.append(variable.problem(.limit, message, severity: .error, hint: "move keys to the file"))
        }
        for leaf in leaves { apply(leaf) }
    }

    private mutating func apply(_ override: Override) {
        let current = override.current(in: root)
        if override.value.entries?.isEmpty == true, current != nil { return }
        let changed = override.applied(to: root)
        if override.value.isNull, override.value.text == "", current == nil || current?.kind == .mapping {
            problems.append(override.problem(.badValue, "is ignored: it is empty", severity: .warning, hint: nil))
        } else if !Self.concernsAccess(override), let warning = warning(about: override, in: changed) {
            problems.append(warning)
        } else {
            root = changed
        }
    }

    /// What decides access in a replaced mapping, such as a listener's authenticators. It stays.
    private static func accessEntries(of old: YAMLNode, at path: [String], replacedBy new: YAMLNode) -> [YAMLEntry] {
        (old.entries ?? []).compactMap { entry in
            guard !AccessKeys.contains(path + [entry.name]) else { return entry }
            guard var value = new[entry.name], value.kind == .mapping else { return nil }
            value.content = .mapping(accessEntries(of: entry.value, at: path + [entry.name], replacedBy: value))
            return YAMLEntry(key: entry.key, value: value)
        }
    }

    private func isReferenced(_ name: String) -> Bool {
        file.contains("${env:\(name)}") || file.contains("${env:\(name):-")
    }

    private static func concernsAccess(_ override: Override) -> Bool {
        // In EMQX 4, authenticators are plugins.
        override.path == ["loaded_plugins"]
            ? override.value.json.contains("auth") : AccessKeys.contains(override.path)
    }

    /// Why the override cannot be obeyed; nil if it can, or if only its value is wrong, which is an error as in the file.
    private func warning(about override: Override, in tree: YAMLNode) -> ConfigProblem? {
        var context = ReadContext()
        _ = fields.read(tree, &context)
        let source = override.value.source
        // A name such as `EMQX_NODE` may belong to a script rather than to the broker.
        let codes: [ProblemCode] = [.unknownKey, .notSupported] + (override.path.count == 1 ? [.wrongType] : [])
        guard let cause = context.problems.first(where: { $0.source === source && codes.contains($0.code) }) else {
            return nil
        }
        let (reason, hint): (String, String?) =
            switch cause.code {
            case .notSupported: (cause.message, cause.hint)
            case .wrongType: ("its value has the wrong type for \(override.path[0])", nil)
            default: ("it is not a configuration key", override.path.count == 1 ? Self.hints[source.name] : cause.hint)
            }
        let isPart = override.path != EnvironmentOverrides.path(source.name.dropFirst(Self.prefix.count))
        let part = isPart ? " for \(override.path.joined(separator: "."))" : ""
        return override.problem(cause.code, "is ignored\(part): \(reason)", severity: .warning, hint: hint)
    }

    /// Whether it is a list or mapping in HOCON's own syntax, such as `{a = b}`, which YAML refuses or misreads.
    private static func isHOCON(_ value: YAMLNode, _ text: String) -> Bool {
        let start = text.lazy.filter { !$0.isWhitespace }.prefix(2)
        return (start.first == "{" || start.elementsEqual("[{") || start.elementsEqual("[\"")) && value.looksLikeHOCON
    }

    private static func unreadable(_ variable: Override, _ text: String, _ error: any Error) -> ConfigProblem {
        let problem = (error as? ImportFailure)?.problem
        let concernsAccess =
            AccessKeys.contains(variable.path)
            || ["listeners", "zones", "mqtt"].contains(variable.path[0]) && AccessKeys.areMentioned(in: text)
        return variable.problem(
            .syntax,
            "\(concernsAccess ? "cannot be applied" : "is ignored"): its value is not HOCON: \(problem?.message ?? "\(error)")",
            severity: concernsAccess ? .error : .warning, hint: problem?.hint)
    }
}

extension YAMLNode {
    /// For a value that begins with a bracket: whether it could not be parsed, or has keys such as `a = b` and `a:b`.
    fileprivate var looksLikeHOCON: Bool { kind == .scalar || hasAssignmentInKey }

    private var hasAssignmentInKey: Bool {
        switch content {
        case .scalar: false
        case .sequence(let items): items.contains { $0.hasAssignmentInKey }
        case .mapping(let entries):
            entries.contains { entry in
                entry.key.style == .plain && entry.name.contains { $0 == "=" || $0 == ":" }
                    || entry.value.hasAssignmentInKey
            }
        }
    }
}
