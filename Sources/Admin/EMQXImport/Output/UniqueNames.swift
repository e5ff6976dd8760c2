/// Makes names that are valid for rules, sinks and files, each one once.
struct UniqueNames {
    private var taken: Set<String> = []
    private var nextSuffix: [String: Int] = [:]

    /// Whether a rule file accepts the name. It skips keys that begin with `x-`.
    static func isValid(_ name: String) -> Bool {
        name.unicodeScalars.first?.isASCIIAlphanumeric == true && name.unicodeScalars.allSatisfy(isAllowed)
            && !name.hasPrefix("x-") && name.utf8.count <= 255
    }

    private static func isAllowed(_ scalar: Unicode.Scalar) -> Bool {
        scalar.isASCIIAlphanumeric || scalar == "-" || scalar == "_"
    }

    mutating func reserve(_ name: String) { taken.insert(name) }

    mutating func make(from text: String) -> String {
        var stem = text.unicodeScalars.split { !Self.isAllowed($0) }.map { String(Substring($0)) }
            .joined(separator: "-")
        stem = String(stem.prefix(120))
        if !Self.isValid(stem) { stem = stem.isEmpty ? "unnamed" : "emqx-" + stem }
        var name = stem
        while !taken.insert(name).inserted {
            nextSuffix[stem, default: 1] += 1
            name = "\(stem)-\(nextSuffix[stem, default: 1])"
        }
        return name
    }
}
