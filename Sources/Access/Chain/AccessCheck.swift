import ConfigSchema
import Logging

/// Finds what would stop an authenticator or a source at the start, without opening a connection.
package enum AccessCheck {
    /// - Parameter readFile: returns the content of a `bootstrap_file`.
    package static func check(_ settings: AuthenticatorSettings, readFile: (String) -> [UInt8]?) throws {
        switch settings {
        case .http(let http): _ = try HTTPRequestTemplate(http, allowed: Template.credentials)
        case .token(let token):
            for claim in token.claims { _ = try Template(claim.value) }
            if token.keySet == nil { _ = try TokenKeySource(token, lines: LogThrottle(Logger(label: "check"))) }
        case .builtIn(_, let hash, let path?, let isHashed):
            guard let bytes = readFile(path) else { throw AccessFailure("bootstrap_file: \(path) is not there") }
            _ = try UserFile.parse(bytes, content: isHashed ? .hash(PasswordAlgorithm(hash)) : .plain(.plain))
        case .builtIn, .passwordFile, .scram, .certificate: break
        }
    }

    package static func check(_ source: AuthorizationSettings.Source) throws {
        if case .http(let http) = source { _ = try HTTPRequestTemplate(http, allowed: Template.request) }
    }
}
