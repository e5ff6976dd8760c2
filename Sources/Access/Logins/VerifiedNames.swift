/// Which of a client's names an authenticator verifies. The client chooses the others freely.
struct VerifiedNames {
    var clientID = false
    var username = false
    /// The setting that makes it verify the client id, if it has one.
    var clientIDSetting: String?
}

extension PasswordAuthenticator.UserID {
    var verifiedNames: VerifiedNames {
        VerifiedNames(
            clientID: self == .clientid, username: self == .username, clientIDSetting: "user_id_type: clientid")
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
            username: token.place == .username ? !token.keepsUsername : claimed.contains(.username),
            clientIDSetting: #"verify_claims: {sub: "${clientid}"}"#)
    }
}

extension PostgreSQLAuthenticator.Options {
    var verifiedNames: VerifiedNames {
        let compared = Template.placeholders(in: [query.query])
        return VerifiedNames(
            clientID: compared.contains(.clientID), username: compared.contains(.username),
            clientIDSetting: "${clientid} in the authenticator's query")
    }
}

extension HTTPAuthenticator.Options {
    /// A service that gets both names is taken to verify only the user name.
    var verifiedNames: VerifiedNames {
        let sent = http.placeholders
        return VerifiedNames(
            clientID: sent.contains(.clientID) && !sent.contains(.username), username: sent.contains(.username),
            clientIDSetting: sent.contains(.username) ? nil : "${clientid} in the authenticator's request")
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
