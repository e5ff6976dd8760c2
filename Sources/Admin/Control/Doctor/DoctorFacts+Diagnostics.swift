import Access
import ConfigSchema
import Glibc
import NodeConfig

extension DoctorFacts.Diagnostic {
    /// Of a configuration, and of the access files that it names. Blocks on those.
    /// - Parameter isInNode: whether this process is the node, and so has its variables and its rights.
    static func all(_ loaded: BrokerConfiguration.Loaded, isInNode: Bool) -> [Self] {
        // The listeners' own facts say which are closed.
        let problems = loaded.problems.filter {
            $0.severity == .error || $0.severity == .warning && $0.code != .openListener
        }
        return problems.truncated().map { Self($0, .configuration, isInNode: isInNode) }
            + (loaded.configuration.map { ofAccessFiles($0, isInNode: isInNode) } ?? [])
    }

    /// Errors, failed tests, and the warnings about security and skipped files. `rules check` has those about style.
    static func all(ofRules problems: [ConfigProblem], isInNode: Bool) -> [Self] {
        problems.filter {
            $0.severity == .error
                || $0.severity == .warning && ($0.code == .skippedFile || $0.code.text.hasPrefix("SEC"))
        }.truncated().map { Self($0, .rules, isInNode: isInNode) }
    }

    private init(_ problem: ConfigProblem, _ origin: Origin, isInNode: Bool) {
        self.init(
            origin: origin, isError: problem.severity == .error, code: problem.code.text,
            place: "\(problem.file):\(problem.line)", message: problem.message, hint: problem.hint)
        guard !isInNode else { return }
        if problem.code == .notSet {
            isUncertain = problem.message.contains("environment variable")
        } else if problem.code == .unreadableFile {
            let named = problem.message.wholeMatch(of: #/the file (.+) cannot be read/#)
            isUncertain = HostFile.isHidden(named.map { String($0.1) } ?? problem.file)
        }
    }

    private static func ofAccessFiles(_ configuration: BrokerConfiguration, isInNode: Bool) -> [Self] {
        typealias Check = ((String) -> [UInt8]?) throws -> Void
        let settings = configuration.access
        let authenticators = settings.authenticators + settings.listenerAuthenticators.values.joined()
        var checks: [Check] =
            authenticators.map { entry in { try entry.check(readFile: $0) } }
            + settings.authorization.sources.map { entry in { try entry.check(readFile: $0) } }
        if let path = configuration.api.keyFile {
            checks.append { readFile in
                guard let bytes = readFile(path) else {
                    throw AccessFailure("api_key.bootstrap_file: cannot read \(path)")
                }
                _ = try APIKeyFile.parse(bytes, path: path, now: 0)
            }
        }
        return checks.compactMap { check in
            var isHidden = false
            do {
                try check { path in
                    if HostFile.isHidden(path) { isHidden = true }
                    return FileReading.bytes(ofFile: path, limit: 1 << 30)
                }
                return nil
            } catch {
                return Self(origin: .access, isError: true, isUncertain: isHidden && !isInNode, message: "\(error)")
            }
        }
    }
}

package enum HostFile {
    /// Whether a node may be able to read a file that this process cannot: it belongs to another user, or systemd provides
    /// it only to the running service.
    static func isHidden(_ path: String) -> Bool {
        access(path, R_OK) != 0 && (errno == EACCES || path.hasPrefix("/run/credentials/"))
    }

    /// The folders above an absolute path, the nearest first.
    package static func parents(of path: String) -> [String] {
        let parts = path.split(separator: "/")
        return parts.indices.reversed().map { "/" + parts[..<$0].joined(separator: "/") }
    }
}
