/// What an authenticator and a remote authorization source have in common.
package protocol ChainMember: Sendable {
    /// Why its service or file could not be used the last time; nil if it could.
    var problem: String? { get }
    /// A stored row that could not be read lately. It concerns only that row's clients.
    var rowProblem: String? { get }
    /// The PEM file that it presents to its server.
    var clientCertificateFile: String? { get }
    /// Of what it has loaded from its password file or key file; nil if it has none.
    var contentHash: UInt64? { get }
    /// Ends its threads. It may be called twice, and on one of those threads.
    func stop()
}

extension ChainMember {
    package var problem: String? { nil }
    package var rowProblem: String? { nil }
    package var clientCertificateFile: String? { nil }
    package var contentHash: UInt64? { nil }
    package func stop() {}
}

/// One running entry of a chain, with its counts.
///
/// It stops when the last chain that has it is released, so a request that began before a change gets its answer.
final class ChainLink<Instance: Sendable>: Sendable {
    let id: String
    let instance: Instance
    let counts: DecisionCounts
    let member: (any ChainMember)?
    /// Of an access list's rules.
    private let rulesHash: UInt64?

    var contentHash: UInt64? { rulesHash ?? member?.contentHash }

    init(id: String, _ instance: Instance, member: (any ChainMember)?, counts: DecisionCounts, rulesHash: UInt64? = nil)
    {
        self.rulesHash = rulesHash
        self.id = id
        self.instance = instance
        self.member = member
        self.counts = counts
    }

    deinit { member?.stop() }
}

typealias AuthenticatorLink = ChainLink<any Authenticator>
typealias SourceLink = ChainLink<AuthorizationSource>

extension ChainLink where Instance == any Authenticator {
    convenience init(id: String, _ authenticator: any Authenticator) {
        self.init(id: id, authenticator, member: authenticator, counts: DecisionCounts())
    }
}

extension ChainLink where Instance == AuthorizationSource {
    convenience init(id: String, _ source: AuthorizationSource, counts: DecisionCounts = DecisionCounts()) {
        let member: (any ChainMember)? = if case .remote(let authorizer) = source { authorizer } else { nil }
        let rulesHash: UInt64? = if case .file(let rules) = source { rules.contentHash } else { nil }
        self.init(id: id, source, member: member, counts: counts, rulesHash: rulesHash)
    }
}

/// Stands for an entry of the API that this node cannot run. It denies, since the entry may have denied.
struct BrokenEntry: Authenticator, RemoteAuthorizer {
    let problem: String?
    let source = AccessSource.byDefault
    let poolSize = 1

    func authenticate(_ request: AuthenticationRequest, _ done: @escaping @Sendable (AuthenticationStep) -> Void) {
        done(.deny(.unavailable))
    }

    func authorize(
        _ client: ClientAccess, _ question: AccessQuestion, _ done: @escaping @Sendable (RemoteOpinion) -> Void
    ) {
        done(.fails)
    }
}

/// An entry of an active chain, for the API, metrics and alarms.
package struct ChainEntryStatus: Sendable {
    package let kind: ChainKind
    /// Set for an entry of a listener's own chain.
    package let listener: String?
    package let id: String
    /// Its place in the chain, from 1.
    package let number: Int
    package let counts: DecisionCounts
    package let problem: String?
    package let rowProblem: String?
    package let clientCertificateFile: String?

    /// The name of its alarm: `authentication:1:jwt`.
    package var name: String { "\(listener.map { "listener:\($0):" } ?? "")\(kind.rawValue):\(number):\(id)" }
}

package enum ChainKind: String, Codable, Sendable, CaseIterable { case authentication, authorization }
