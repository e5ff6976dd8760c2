/// Replaces load-time references: `${env:NAME}`, `${env:NAME:-fallback}`, `${file:/path}`, `${secret:NAME}`,
/// `${var:name}`, `${node:name}`, `${node:host}`. What is for run time (`${topic}`, `${json:x}`, `${x:-default}`) stays
/// as it is.
package struct Interpolator: Sendable {
    package var environment: Environment
    /// `vars:` of the rule files, already interpolated.
    package var variables: [String: String]
    /// Names of variables whose values come from the environment, from files or from secrets.
    package var secretVariables: Set<String> = []
    /// By name, why a variable lacks a part of its value. Whatever uses the variable has that error too.
    package var variableErrors: [String: ConfigProblem] = [:]
    /// `name` and `host`.
    package var node: [String: String]
    /// Told of each text that a variable or file has brought something into.
    package var secrets: SecretValues?
    package var secretSource = SecretSource.outsideRules
    /// Whether `${env:…}` and `${file:…}` are errors.
    package var refusesHostReferences = false
    /// Shared by all copies, like the next.
    package let expansion = ExpansionBudget()
    private let suggestions = SuggestionBudget()

    package init(environment: Environment, variables: [String: String] = [:], node: [String: String] = [:]) {
        self.environment = environment
        self.variables = variables
        self.node = node
    }

    private static let kinds = ["env", "file", "secret", "var", "node"]
    /// Prefixes that mean something at run time.
    private static let runTimeKinds = ["json", "url", "base64", "hex", "date"]
    private static let maximumDepth = 8
    /// Of one text, for errors and for warnings: finding a place takes time in proportion to the text.
    private static let maxProblems = 20

    /// The tree with all references replaced in its values (keys are left alone).
    package func resolve(_ root: YAMLNode, _ problems: inout [ConfigProblem]) -> YAMLNode {
        resolve(root, key: nil, &problems)
    }

    private func resolve(_ root: YAMLNode, key: String?, _ problems: inout [ConfigProblem]) -> YAMLNode {
        var result = root
        switch root.content {
        case .scalar(let text): resolveScalar(text, key: key, &result, &problems)
        case .sequence(let items): result.content = .sequence(items.map { resolve($0, &problems) })
        case .mapping(let entries):
            result.content = .mapping(
                entries.map { YAMLEntry(key: $0.key, value: resolve($0.value, key: $0.name, &problems)) })
        }
        return result
    }

    private func resolveScalar(_ text: String, key: String?, _ node: inout YAMLNode, _ problems: inout [ConfigProblem])
    {
        let root = node
        // A text is replaced once: what stands in a variable's value is not looked at.
        guard text.contains("${"), node.uninterpolated == nil else { return }
        var output = Output(key: key)
        replace(Array(text.utf8), base: 0, depth: 0, node, &output)
        problems += output.errors + output.warnings
        guard !output.replacements.isEmpty else { return }
        node.content = .scalar(String(decoding: output.bytes, as: UTF8.self))
        node.uninterpolated = text
        node.replacements = output.replacements
        node.isUnresolved = !output.errors.isEmpty
        node.holdsSecret = node.holdsSecret || output.isSecret
        if output.isSecret {
            secrets?.add(root, output.replacements.map { String(decoding: output.bytes[$0.value], as: UTF8.self) })
        }
    }

    private struct Output {
        /// The key whose value this is.
        let key: String?
        var bytes: [UInt8] = []
        var replacements: [YAMLNode.Replacement] = []
        var isSecret = false
        var errors: [ConfigProblem] = []
        var warnings: [ConfigProblem] = []
    }

    /// Appends `text` with its references replaced; `base` is the text's offset in the node's value.
    private func replace(
        _ text: [UInt8], base: Int, depth: Int, _ node: YAMLNode, _ output: inout Output
    ) {
        let closing = Self.closingBraces(text)
        var index = 0
        while index < text.count {
            guard text[index] == UInt8(ascii: "$"),
                let reference = closing[index + 1].flatMap({ Self.reference(text, index, $0) })
            else {
                output.bytes.append(text[index])
                index += 1
                continue
            }
            if reference.isForLoading {
                let start = output.bytes.count
                substitute(reference, text, base: base, depth: depth, node, &output)
                // One inside of another's fallback is a part of that.
                if depth == 0 {
                    output.replacements.append(
                        YAMLNode.Replacement(
                            value: start..<output.bytes.count, reference: reference.start..<reference.end))
                }
            } else {
                warnIfMisspelt(reference, base: base, node, &output.warnings)
                output.bytes += text[index..<reference.end]
            }
            index = reference.end
        }
    }

    private struct Reference {
        var kind: String
        var name: String
        /// Offsets of the fallback in the text, nil when there is none.
        var fallback: Range<Int>?
        var start: Int
        var end: Int

        /// `${secret:-none}` is the column `secret` with a default.
        var isForLoading: Bool { kinds.contains(kind) && !(kind == "secret" && name.hasPrefix("-")) }
    }

    /// The offset of the matching `}` for each `{` that follows a `$`.
    private static func closingBraces(_ text: [UInt8]) -> [Int: Int] {
        var closing: [Int: Int] = [:]
        var open: [Int] = []
        for (offset, byte) in text.enumerated() {
            if byte == UInt8(ascii: "{") { open.append(offset) }
            guard byte == UInt8(ascii: "}"), let start = open.popLast() else { continue }
            if start > 0, text[start - 1] == UInt8(ascii: "$") { closing[start] = offset }
        }
        return closing
    }

    /// `${kind:…}` from its `$` to its `}`; nil when that is something else.
    private static func reference(_ text: [UInt8], _ start: Int, _ end: Int) -> Reference? {
        let kind = text[start + 2..<end].prefix { (0x61...0x7A).contains($0) || (0x30...0x39).contains($0) }
        let colon = kind.endIndex
        guard !kind.isEmpty, text[colon] == UInt8(ascii: ":") else { return nil }
        let body = text[colon + 1..<end]
        let dash = body.indices.first {
            body[$0] == UInt8(ascii: ":") && $0 + 1 < end && body[$0 + 1] == UInt8(ascii: "-")
        }
        return Reference(
            kind: String(decoding: kind, as: UTF8.self), name: String(decoding: body[..<(dash ?? end)], as: UTF8.self),
            fallback: dash.map { $0 + 2..<end }, start: start, end: end + 1)
    }

    private func substitute(
        _ reference: Reference, _ text: [UInt8], base: Int, depth: Int, _ node: YAMLNode, _ output: inout Output
    ) {
        if let (message, hint) = refusal(of: reference) {
            guard output.errors.count < Self.maxProblems else { return }
            return output.errors.append(place(reference, base, node, .badValue, message, hint))
        }
        if reference.kind == "var", let error = variableErrors[reference.name] {
            if output.errors.count < Self.maxProblems { output.errors.append(error) }
            return
        }
        var value: String?
        do { value = expansion.isExceeded ? "" : try self.value(reference) } catch {
            guard output.errors.count < Self.maxProblems else { return }
            let message = "the file \(reference.name) cannot be read: \(error)"
            return output.errors.append(place(reference, base, node, .unreadableFile, message, nil))
        }
        if value == nil, reference.kind == "secret", reference.fallback == nil {
            value = secretSource.placeholder(beginning: output.bytes.isEmpty ? output.key : nil)
        }
        if let value {
            guard expansion.take(bytes: value.utf8.count) else {
                if output.errors.isEmpty { output.errors.append(ExpansionBudget.problem(at: node)) }
                return
            }
            output.bytes += value.utf8
            switch reference.kind {
            case "env", "file": output.isSecret = true
            case "secret":
                output.isSecret = true
                secrets?.add(stored: value)
            case "var" where secretVariables.contains(reference.name): output.isSecret = true
            default: break
            }
            return
        }
        if let fallback = reference.fallback, depth < Self.maximumDepth {
            replace(
                Array(text[fallback]), base: base + fallback.lowerBound, depth: depth + 1, node, &output)
            return
        }
        if output.errors.count < Self.maxProblems { output.errors.append(missing(reference, base: base, node)) }
    }

    private func refusal(of reference: Reference) -> (message: String, hint: String?)? {
        if reference.kind == "secret" {
            if case .refused(let reason, let hint) = secretSource { return (reason, hint) }
            return SecretSource.isValid(name: reference.name) ? nil : (SecretSource.nameRule, nil)
        }
        guard refusesHostReferences, reference.kind == "env" || reference.kind == "file" else { return nil }
        return (
            "${\(reference.kind):…} cannot be used through the API",
            "use ${secret:NAME}, or put this object into a rule file on the node; for sluice rules apply --url, set dashboard.allow_host_access"
        )
    }

    /// The value; nil when there is none, or an empty one and a fallback.
    private func value(_ reference: Reference) throws -> String? {
        let value: String?
        switch reference.kind {
        case "env": value = environment.variables[reference.name]
        case "secret": value = secretSource.values[reference.name]
        case "var": value = variables[reference.name]
        case "node": value = node[reference.name]
        default: value = try environment.readFile(reference.name).map(Self.withoutFinalNewline)
        }
        return value?.isEmpty == true && reference.fallback != nil ? nil : value
    }

    private static func withoutFinalNewline(_ file: [UInt8]) throws -> String {
        var bytes = try TextDecoding.utf8(file)
        if bytes.last == 0x0A { bytes.removeLast() }
        if bytes.last == 0x0D { bytes.removeLast() }
        return String(decoding: bytes, as: UTF8.self)
    }

    private func missing(_ reference: Reference, base: Int, _ node: YAMLNode) -> ConfigProblem {
        let near: String?
        switch reference.kind {
        case "env": near = suggestions.nearest(to: reference.name, among: environment.variables.keys)
        case "secret": near = suggestions.nearest(to: reference.name, among: secretSource.values.keys)
        case "var": near = suggestions.nearest(to: reference.name, among: variables.keys)
        case "node": near = didYouMean(reference.name, self.node.keys.sorted())
        default: near = nil
        }
        let hint = near.map { "did you mean \"\($0)\"?" }
        switch reference.kind {
        case "env":
            let set = hint ?? "set it, or write ${env:\(reference.name):-fallback}"
            return place(reference, base, node, .notSet, "the environment variable \(reference.name) is not set", set)
        case "secret":
            // A first line of a report has no hint, and must name the command.
            let message = "the secret \(reference.name) is not set: run sluice ctl secrets set \(reference.name)"
            return place(reference, base, node, .secretNotSet, message, hint)
        case "file":
            return place(reference, base, node, .unreadableFile, "the file \(reference.name) cannot be read", nil)
        default:
            return place(reference, base, node, .notSet, "\(reference.kind):\(reference.name) is not defined", hint)
        }
    }

    private func warnIfMisspelt(_ reference: Reference, base: Int, _ node: YAMLNode, _ problems: inout [ConfigProblem])
    {
        guard problems.count < Self.maxProblems, !Self.runTimeKinds.contains(reference.kind),
            !reference.name.hasPrefix("-"),
            let near = didYouMean(reference.kind, Self.kinds + Self.runTimeKinds)
        else { return }
        var problem = place(
            reference, base, node, .oddReference,
            "${\(reference.kind):…} is plain text: \"\(reference.kind)\" is not a kind of "
                + "reference", "did you mean \"\(near)\"?")
        problem.severity = .warning
        problems.append(problem)
    }

    private func place(
        _ reference: Reference, _ base: Int, _ node: YAMLNode, _ code: ProblemCode, _ message: String, _ hint: String?
    ) -> ConfigProblem {
        let place = node.place(of: base + reference.start..<base + reference.end)
        return ConfigProblem(code, message, hint: hint, in: node.source, at: place.start, length: place.length)
    }
}
