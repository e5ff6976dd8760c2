/// A rule or an authorization source that grants access by a client id that no login binds.
package struct ClientIDWarning: Codable, Sendable, CustomStringConvertible {
    /// The type of the authorization source.
    package let source: String
    /// The rule or source in words: `rule 2 of acl.yaml`.
    package let place: String
    /// The rule's number in its list, from 1; nil for a query or a request.
    package let rule: Int?
    /// Where clients choose their id freely.
    package let listeners: [String]
    /// Whether one of those requires no login at all.
    package let needsLogin: Bool
    /// Each binds the client id.
    package let settings: [String]
    package let message: String

    package var description: String { message }

    /// The message without the place, which may hold a user's text.
    package var advice: String { Self.advice(listeners: listeners, needsLogin: needsLogin, settings: settings) }

    init(source: String, place: String, rule: Int?, listeners: [String], needsLogin: Bool, settings: [String]) {
        self.source = source
        self.place = place
        self.rule = rule
        self.listeners = listeners
        self.needsLogin = needsLogin
        self.settings = settings
        message = "\(place) \(Self.advice(listeners: listeners, needsLogin: needsLogin, settings: settings))"
    }

    private static func advice(listeners: [String], needsLogin: Bool, settings: [String]) -> String {
        "trusts the client id, which clients choose freely on \(listeners.joined(separator: ", ")); use ${username} instead, or "
            + (needsLogin ? "require a login and bind the id to it" : "bind the id to the login")
            + " with \(settings.joined(separator: " or "))"
    }
}
