import ConfigSchema

/// Protects a setting that `sluice import emqx` wrote in place of EMQX's from the `EMQX_…` variables, which were meant for
/// the original. `x-pinned: all` covers its mapping, and `x-pinned: KEY …` some keys of it.
package enum ImportPin {
    package static let key = "x-pinned"
    package static let wholeMapping = "all"

    /// An error if the override reaches a pinned mapping, appends to a list that ends with one, or changes a pinned key.
    static func problem(of override: Override, in root: YAMLNode) -> ConfigProblem? {
        func node(_ path: some Collection<String>) -> YAMLNode? {
            Override(path: Array(path), value: override.value).current(in: root)
        }
        for length in 0...override.path.count {
            let owner = Array(override.path[..<length])
            guard let pin = (node(owner) ?? node(owner.dropLast())?.items?.last)?[key]?.text else { continue }
            let isBelowKey = pin.split(separator: " ").contains { override.path.starts(with: owner + [String($0)]) }
            let current = override.current(in: root)?.text
            let changesKey = isBelowKey && (current == nil || current != override.value.text)
            guard pin == wholeMapping || changesKey else { continue }
            let name = (changesKey ? override.path : owner).joined(separator: ".")
            return override.problem(
                .conflict,
                "cannot be applied: \(name) differs from EMQX's, because the import omitted or moved part of it",
                severity: .error, hint: "unset it, or review that setting in the file and remove its \(key)")
        }
        return nil
    }
}
