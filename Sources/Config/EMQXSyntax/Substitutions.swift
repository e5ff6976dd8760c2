import ConfigSchema

/// Resolves HOCON's `${path}` against the merged configuration, then against the environment.
package struct Substitutions {
    /// Told of each reference that is not a key: as it is written, what became of it, and its place.
    package typealias Observer = (_ reference: String, _ note: String, Place?) -> Void

    private let root: Setting
    private let variables: [String: String]
    private let observe: Observer
    private let budget = InputBudget()

    package init(root: Setting, variables: [String: String], observe: @escaping Observer = { _, _, _ in }) {
        self.root = root
        self.variables = variables
        self.observe = observe
    }

    /// EMQX's start script sets these. They stay in the text, where ``FileLocator`` interprets them.
    private static let folderVariables = ["EMQX_ETC_DIR", "EMQX_LOG_DIR"]

    package func resolved() throws -> Setting { try resolve(root, depth: 0, pathBytes: 0) ?? .map() }

    /// Nil for an optional reference that leads nowhere.
    /// - Parameter pathBytes: the length of the keys above the value. They count for each value, as the report repeats them.
    private func resolve(_ value: Setting, depth: Int, pathBytes: Int) throws -> Setting? {
        if let place = value.place {
            try budget.take(bytes: pathBytes + value.text.utf8.count, at: place)
            guard depth <= 2 * InputBudget.maxDepth else {
                throw ImportFailure(
                    .inputLimit, "a substitution refers to itself, or substitutions are nested too deeply",
                    hint: "write the value itself", at: place)
            }
        }
        var result = value
        switch value.kind {
        case .null, .text, .word, .block: break
        case .reference, .optionalReference: return try lookUp(value, depth: depth + 1, pathBytes: pathBytes)
        case .map:
            result = Setting(.map, at: value.place)
            for (key, member) in value.entries {
                result[key] = try resolve(member, depth: depth + 1, pathBytes: pathBytes + key.utf8.count)
            }
        case .list, .concatenation, .layers:
            result.items = try value.items.compactMap { try resolve($0, depth: depth + 1, pathBytes: pathBytes) }
            if value.kind != .list { return try combine(result) }
        }
        return result
    }

    private func combine(_ whole: Setting) throws -> Setting? {
        guard var result = whole.items.first else { return nil }
        for part in whole.items.dropFirst() {
            if whole.kind == .layers || result.kind == .map && part.kind == .map {
                result.merge(part)
            } else if result.kind == .list, part.kind == .list {
                result.items += part.items
            } else if result.isScalar, part.isScalar {
                result.kind = .text
                result.text += part.text
            } else {
                throw failure(
                    .malformedInput, "values of different types are concatenated", "a comma or a key is missing", whole
                )
            }
        }
        return result
    }

    private func lookUp(_ reference: Setting, depth: Int, pathBytes: Int) throws -> Setting? {
        var found: Setting? = root
        for name in reference.items {
            if let pending = found, pending.isUnresolved {
                found = try resolve(pending, depth: depth, pathBytes: pathBytes)
            }
            found = found?[name.text]
        }
        if let found { return try resolve(found, depth: depth, pathBytes: pathBytes) }
        let name = reference.text
        let written = "${\(name)}"
        if Self.folderVariables.contains(name) { return Setting(.text, text: written, at: reference.place) }
        if let text = variables[name] {
            if let place = reference.place { try budget.take(bytes: text.utf8.count, at: place) }
            observe(written, "Replaced by the value of the environment variable.", reference.place)
            return Setting(.text, text: text, at: reference.place)
        }
        guard reference.kind == .optionalReference else {
            throw failure(
                .missingInput, "\(written) is neither a key nor an environment variable",
                "set the variable, or put a template in double quotes", reference)
        }
        observe(written, "Skipped, because the environment variable is not set.", reference.place)
        return nil
    }

    private func failure(_ code: ProblemCode, _ message: String, _ hint: String, _ value: Setting) -> ImportFailure {
        value.place.map { ImportFailure(code, message, hint: hint, at: $0) }
            ?? ImportFailure(code, message, hint: hint, file: "input")
    }
}
