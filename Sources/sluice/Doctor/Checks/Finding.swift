import Problems

/// One cause that needs attention, and its remedy.
struct Finding: Encodable {
    /// The worst first. A note does not change the exit code.
    enum Severity: String, CaseIterable, Encodable {
        case problem, unknown, warning, note

        var rank: Int { Self.allCases.prefix { $0 != self }.count }
    }

    var severity: Severity
    var check: Area
    /// Stable. A health verdict's is its reason, an alarm's is its name without the subject, and
    /// `docs/reference/doctor.md` lists the others.
    var code: String
    /// A listener, rule, action, file or the like.
    var subject: String?
    /// Empty if it concerns the whole cluster.
    var nodes: [String]
    var message: String
    var remedy: String
    /// What could not be checked because of it.
    var unchecked: [Area] = []
    /// Its consequences, which are not reported again: `code`, `code:subject`, or for all of its area `*:subject`.
    var explains: [String] = []

    private enum CodingKeys: CodingKey { case severity, check, code, subject, nodes, message, remedy, unchecked }

    /// The message gets a full stop. The remedy does not, since it may end with a command to copy.
    init(
        _ severity: Severity, _ check: Area, _ code: String, about subject: String? = nil, on nodes: [String] = [],
        _ message: String, next remedy: String
    ) {
        self.severity = severity
        self.check = check
        self.code = code
        self.subject = subject
        self.nodes = nodes
        self.message = message.hasSuffix(".") || message.hasSuffix("?") ? message : message + "."
        self.remedy = remedy.hasPrefix("sluice ") ? remedy : remedy.capitalised
    }

    func explaining(_ consequences: [String]) -> Finding {
        var finding = self
        finding.explains += consequences
        return finding
    }

    func preventing(_ areas: [Area]) -> Finding {
        var finding = self
        finding.unchecked = Area.allCases.filter(areas.contains)
        return finding
    }

    /// Whether another finding is the same cause or follows from it, on the nodes that they share.
    func covers(_ other: Finding) -> Bool {
        if code == other.code && subject == other.subject || explains.contains(other.code) { return true }
        guard let name = other.subject else { return false }
        // A rule may have the name of a client or an archive.
        return explains.contains("\(other.code):\(name)") || check == other.check && explains.contains("*:\(name)")
    }
}

extension String {
    var capitalised: String { prefix(1).uppercased() + dropFirst() }

    /// As one word of a shell command.
    var asShellWord: String { "'" + replacing("'", with: #"'\''"#) + "'" }
}

extension [String] {
    /// The first few, and how many more there are.
    var listed: String { prefix(5).joined(separator: ", ") + (count > 5 ? " and \(count - 5) more" : "") }
}
