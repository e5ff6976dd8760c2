/// Which of a client's names an authenticator verifies. The client chooses the others freely.
package struct VerifiedNames {
    let clientID: Bool
    let username: Bool
    /// Whether a client may be left without a user name, so that `use_username_as_clientid` does not replace its id.
    let mayLackUsername: Bool
    /// The setting that makes it verify the other name, which replaces `NAME` in it; nil if it has none.
    let setting: String?

    package init(clientID: Bool = false, username: Bool, mayLackUsername: Bool = false, setting: String? = nil) {
        self.clientID = clientID
        self.username = username
        self.mayLackUsername = mayLackUsername
        self.setting = setting
    }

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

extension AccessTemplate {
    /// An invalid text has none; the entry that has it does not start.
    package static func placeholders(in texts: [String]) -> Set<Placeholder> {
        Set(texts.flatMap { (try? AccessTemplate($0, allowed: credentials.union(request)))?.placeholders ?? [] })
    }
}
