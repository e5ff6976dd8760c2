package import Access

/// Who asks for an operation.
package struct Caller: Sendable, Codable {
    package enum Kind: String, Sendable, Codable {
        /// Whoever can open the node's unix socket or send it a signal.
        case local
        case user
        case apiKey = "api_key"
        case anonymous
    }

    package let kind: Kind
    package let name: String
    /// The peer's address; empty for a local caller.
    package let address: String
    /// Nil for an anonymous caller.
    package let role: Role?
    /// Whether it may make the node read and write the host's files.
    package let hasHostAccess: Bool

    package static func local(_ name: String) -> Caller {
        Caller(kind: .local, name: name, address: "", role: .administrator, hasHostAccess: true)
    }

    package static func anonymous(_ name: String = "", from address: String) -> Caller {
        Caller(kind: .anonymous, name: name, address: address, role: nil, hasHostAccess: false)
    }

    package var seesPayloads: Bool { role == .administrator }

    var seesCredentials: Bool { role == .administrator }

    /// For the history of the rules and for bans.
    func signature(local command: String) -> String { kind == .local ? command : "\(kind.rawValue) \(name)" }
}

/// What an operation or a route requires of its caller.
package enum Permission: String, Sendable {
    case anyone
    /// Any valid credential.
    case signedIn = "signed_in"
    case read
    case publish
    /// Changes anything, or shows payloads or password hashes.
    case administer
    /// Manages administrators and API keys, which an API key may not.
    case accounts
    /// Can make the node read or write the host's files.
    case host
    /// Only through the unix socket.
    case local

    package func check(_ caller: Caller) throws(ControlError) {
        guard self != .anyone, caller.kind != .local else { return }
        guard let role = caller.role else {
            throw ControlError(.unauthenticated, "this operation needs an API key or a login token")
        }
        let refusal: String? =
            switch self {
            case .anyone, .signedIn: nil
            case .read where role != .publisher, .publish where role != .viewer: nil
            case .administer where role == .administrator: nil
            case .accounts where role == .administrator:
                caller.kind == .apiKey ? "an API key may not manage accounts; log in as a user" : nil
            case .host where role == .administrator:
                caller.hasHostAccess ? nil : "run this on the node itself, or set dashboard.allow_host_access"
            case .local: "this operation is available only on the node itself"
            default: "the role \(role.rawValue) may not do this"
            }
        if let refusal { throw ControlError(.forbidden, refusal) }
    }
}
