import Buffers
import Cryptography
import JSONTree

/// What `POST /login` returns: a JWT signed with its user's key (HS256). Every node has that key, so every node accepts it.
package struct LoginToken: Sendable, Equatable {
    package enum Failure: Error { case invalid, expired }

    package let user: String
    let id: String
    /// Seconds since 1970.
    let expiresAt: Int64

    /// Nil for an API key.
    package static func issue(for account: Account, expiresAt: Int64) -> String? {
        guard let key = account.tokenKey else { return nil }
        let header: JSONValue = ["alg": "HS256", "typ": "JWT"]
        let claims: JSONValue = [
            "sub": .string(account.name), "jti": .string(Account.randomHex(bytes: 12)), "exp": .integer(Int(expiresAt)),
        ]
        let signed = Base64.encodeURL(header.encoded()) + "." + Base64.encodeURL(claims.encoded())
        return signed + "." + Base64.encodeURL(HashFunction.sha256.hmac(signed.bytes, key: SecretKey(key.bytes)))
    }

    package static func verify(
        _ text: String, in accounts: AccountTable, now: Int64
    ) throws(Failure) -> (token: LoginToken, account: Account) {
        guard text.utf8.count <= 2048, let token = JSONWebToken(text.bytes), token.algorithm == "HS256",
            let user = token.claims["sub"]?.string, let id = token.claims["jti"]?.string,
            let expiresAt = token.claims["exp"]?.seconds, let account = accounts.find(.user, user),
            let key = account.tokenKey,
            HashFunction.sha256.isValidHMAC(token.signature, of: token.signed, key: SecretKey(key.bytes)),
            account.revokedTokens?[id] == nil
        else { throw .invalid }
        guard expiresAt > now else { throw .expired }
        return (LoginToken(user: user, id: id, expiresAt: expiresAt), account)
    }
}
