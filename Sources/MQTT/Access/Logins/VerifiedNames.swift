/// Which of a client's names an authenticator verifies. The client chooses the others freely.
struct VerifiedNames {
    var clientID = false
    var username = false
    /// The setting that makes it verify the other name, which replaces `NAME` in it; nil if it has none.
    var setting: String?

    func contains(_ name: IdentityWarning.Name) -> Bool { name == .clientID ? clientID : username }
}

extension PasswordAuthenticator.UserID {
    var verifiedNames: VerifiedNames {
        VerifiedNames(
            clientID: self == .clientid, username: self == .username, setting: "user_id_type: NAME")
    }
}

extension PasswordAuthenticator.BuiltInOptions {
    var verifiedNames: VerifiedNames { userID.verifiedNames }
}

extension PasswordAuthenticator.FileOptions {
    var verifiedNames: VerifiedNames { userID.verifiedNames }
}

extension ScramAuthenticator.Options {
    var verifiedNames: VerifiedNames { VerifiedNames(username: true) }
}

extension CertificateAuthenticator.Options {
    var verifiedNames: VerifiedNames { VerifiedNames(username: true) }
}

extension TokenAuthenticator.Options {
    var verifiedNames: VerifiedNames {
        let claimed = Template.placeholders(in: token.claims.map(\.value))
        return VerifiedNames(
            clientID: claimed.contains(.clientID),
            username: token.place == .username || claimed.contains(.username),
            setting: #"verify_claims: {sub: "${NAME}"}"#)
    }
}

extension DatabaseAuthenticator.Options {
    var verifiedNames: VerifiedNames {
        let compared = query.placeholders
        return VerifiedNames(
            clientID: compared.contains(.clientID), username: compared.contains(.username),
            setting: "${NAME} in the authenticator's \(query.key)")
    }
}

extension HTTPAuthenticator.Options {
    /// A service that gets both names is taken to verify only the user name.
    var verifiedNames: VerifiedNames {
        let sent = http.placeholders
        return VerifiedNames(
            clientID: sent.contains(.clientID) && !sent.contains(.username), username: sent.contains(.username),
            setting: sent.contains(.username) ? nil : "${NAME} in the authenticator's request")
    }
}

extension HTTPAccessSettings {
    var placeholders: Set<Template.Placeholder> {
        Template.placeholders(in: [url] + (headers + body).flatMap { [$0.name, $0.value] })
    }
}

extension Template {
    /// An invalid text has none; the entry that has it does not start.
    static func placeholders(in texts: [String]) -> Set<Placeholder> {
        Set(texts.flatMap { (try? Template($0, allowed: credentials.union(request)))?.placeholders ?? [] })
    }
}
