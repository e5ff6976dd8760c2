package import Access
package import ConfigSchema

extension BrokerConfiguration {
    /// The rules and authorization sources that grant access by a name that no login binds. Blocks on file reads.
    /// - Parameter environment: reads the access lists, and what the API has stored in the data directory.
    package func identityWarnings(in environment: Environment) -> [IdentityWarning] {
        storedAccess(environment).identityWarnings
    }

    /// Reports the rules of the configuration that grant access by a name that no login verifies.
    func checkNames(in root: YAMLNode, _ environment: Environment, _ context: inout ReadContext) {
        guard let sources = root.at("authorization", "sources") else { return }
        for error in storedAccess(environment).identityErrors.prefix(10) {
            let node = sources.items?.first { $0["type"]?.text == error.source }?["type"] ?? sources
            context.report(
                node.problem(.unverifiedName, error.message, hint: IdentityWarning.waiver, showsSource: false))
        }
    }

    /// A listener that other machines reach accepts anonymous clients only if configured to. [ADR-0007]
    ///
    /// Where its authenticator can come from the API or from the cluster, the node starts, and the listener refuses all
    /// clients until it has one.
    func checkLogins(_ environment: Environment, _ context: inout ReadContext) {
        let stored = storedAccess(environment)
        let mayWait = isClustered || stored.mayUseAPIAuthenticators
        for (listener, login) in zip(listeners, stored.logins) where login.state == .closed {
            guard !listener.bind.isLoopback, let node = listener.bindNode else { continue }
            let subject = "\(listener.id) listens on \(listener.bind)"
            let problem =
                if mayWait, login.reason != .notAsked {
                    node.problem(
                        .openListener,
                        "\(subject) and refuses all clients until it has an authenticator: \(login.reason.text)",
                        severity: .warning,
                        hint: Self.requireLogin + (isClustered ? ", or join a cluster that requires one" : ""))
                } else {
                    node.problem(
                        .openListener, "\(subject) and does not authenticate its clients: \(login.reason.text)",
                        hint: Self.startupHint(login.reason))
                }
            context.report(problem)
        }
    }

    private static let requireLogin = #"require a login with "authentication", or in the dashboard or the API"#

    private static func startupHint(_ reason: ListenerLogin.Reason) -> String {
        let login =
            switch reason {
            case .notAsked: "remove that key to require a login"
            case .noAuthenticator:
                #"to require a login, add "authentication: [{mechanism: password_based}]" and create users with "#
                    + "sluice ctl users add, or let sluice init write a secured configuration"
            default: "\(requireLogin) while it is bound to 127.0.0.1"
            }
        return login + #"; to accept every client, write "allow_anonymous: true""#
    }

    private func storedAccess(_ environment: Environment) -> StoredAccessControl {
        StoredAccessControl(access, dataDirectory: node.dataDirectory, readFile: environment.readFile)
    }
}
