package import JSONTree

/// What an authenticator that lets a client in says of it.
package struct Grant: Sendable {
    var isSuperuser: Bool
    /// See ``ClientAccess/isLocalUser``.
    var isLocalUser = false
    var rules: AccessRules?
    package var expiry: Expiry?
    /// Who the session belongs to; nil for the user name.
    package var owner: String?
    /// There was no user name, or it was a secret: the owner replaces it.
    package var replacesUsername: Bool
    /// Nothing proves the user name that the client has sent, so it loses the attributes that were computed from it.
    package var dropsUsername = false
    var attributes = ClientAttributes()

    package init(isSuperuser: Bool = false, owner: String? = nil, replacesUsername: Bool = false) {
        self.isSuperuser = isSuperuser
        self.owner = owner
        self.replacesUsername = replacesUsername
    }
}

extension Grant {
    /// The rights in a token's claims or in an HTTP authenticator's answer.
    ///
    /// - Parameter aclName: the member with the rules.
    /// - Throws: for malformed rules, `null` included: ignoring them would lift a restriction.
    package init(_ json: JSONValue, aclName: String) throws(AccessFailure) {
        self.init(isSuperuser: json["is_superuser"]?.isSet ?? false)
        attributes = ClientAttributes(json["client_attrs"])
        guard let acl = json[aclName] else { return }
        do throws(AccessRuleError) { rules = try AccessRules(claim: acl) } catch {
            throw AccessFailure("\(aclName): \(error)")
        }
    }
}
