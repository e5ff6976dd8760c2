import Membership

/// What a node's rule files do not say about their past. Stored in its bundle as an extra file of YAML comments, which
/// loads as an empty rule file. [ADR-0010]
///
///     # removed rule:alert
///     # outdated action:http:alerts
struct RuleBundleNotes {
    static let path = "<notes>"
    /// Keeps the file below the size limit; further notes are dropped.
    private static let maxNotes = 3000

    /// Ids of objects that the node has removed while other nodes' copies kept them active.
    var removed: Set<String> = []
    /// Ids of objects that were active as the node has them, until their owner changed or removed them.
    var outdated: Set<String> = []

    /// The notes are left out if there are none, or if they would cause a refusal of files that are within the limit.
    func added(to files: [RuleFileContent]) -> [RuleFileContent] {
        let lines = removed.sorted().map { "# removed \($0)\n" } + outdated.sorted().map { "# outdated \($0)\n" }
        guard !lines.isEmpty, files.count < MetaLimits.files else { return files }
        return files + [RuleFileContent(path: Self.path, bytes: Array(lines.prefix(Self.maxNotes).joined().utf8))]
    }
}

extension RuleBundleNotes {
    /// Skips lines of other kinds, which a later version may add.
    init(parsing bytes: [UInt8]?) {
        self.init()
        for line in String(decoding: bytes ?? [], as: UTF8.self).split(separator: "\n") {
            let words = line.split(separator: " ").map(String.init)
            guard words.count == 3 else { continue }
            if words[1] == "removed" { removed.insert(words[2]) }
            if words[1] == "outdated" { outdated.insert(words[2]) }
        }
    }
}
