/// Why a command has no result.
package struct RedisError: Error, CustomStringConvertible {
    package enum Kind: Sendable {
        /// The connection could not be opened, or has ended, or its server is no longer the one to use.
        case connection
        case timeout
        /// The key holds a value of another type. The connection works for other keys.
        case data
        /// Any other refusal, such as a missing permission.
        case command
    }

    package let kind: Kind
    package private(set) var description: String
    /// Nil unless the server has answered with an error.
    package private(set) var refusal: RedisRefusal?
    /// The peer has ended a connection that it had accepted.
    private(set) var isHangUp = false

    /// Whether a connection was refused because the server has too many.
    package var isConnectionLimit: Bool { refusal?.cause == .connectionLimit }

    package init(_ kind: Kind, _ description: String) {
        self.kind = kind
        self.description = description
    }

    /// - Parameter context: precedes the server's words.
    init(_ refusal: RedisRefusal, context: String = "") {
        let kind: Kind =
            switch refusal.cause {
            case .temporary, .connectionLimit: .connection
            case .wrongType: .data
            default: .command
            }
        self.init(kind, context + (refusal.summary ?? refusal.withoutArguments))
        self.refusal = refusal
    }

    init(hangUp description: String) {
        self.init(.connection, description)
        isHangUp = true
    }

    /// Why no address was usable. A server's own answer comes first, and decides the kind.
    init(failures: [RedisError]) {
        let main = failures.firstIndex { $0.refusal != nil || $0.kind == .command } ?? 0
        self = failures[main]
        for failure in failures where !description.contains(failure.description) { description += "; \(failure)" }
    }
}
