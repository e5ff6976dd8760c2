import Buffers
import Cryptography
package import JSONTree

/// A key that checks tokens; each fits the algorithms of its own kind alone, so that a public key is never taken for a
/// secret. [RFC 8725 §3.1]
enum TokenKey: Sendable {
    case hmac(SecretKey)
    case publicKey(PublicKey)

    static func secret(_ bytes: [UInt8]) -> TokenKey { .hmac(SecretKey(bytes)) }

    /// A public key in PEM; nil for anything else, and for RSA keys below 2048 bits.
    init?(pem: String) {
        guard let key = PublicKey(pem: pem) else { return nil }
        self = .publicKey(key)
    }

    /// A JSON Web Key; nil for kinds and uses that check no tokens. [RFC 7517] [RFC 7518 §6]
    init?(jwk: JSONValue) {
        if let use = jwk["use"]?.string, use != "sig" { return nil }
        func bytes(_ name: String) -> [UInt8]? { jwk[name]?.string.flatMap { Base64.decodeURL($0) } }
        switch jwk["kty"]?.string {
        case "RSA":
            guard let n = bytes("n"), let e = bytes("e"), let key = PublicKey(modulus: n, exponent: e) else {
                return nil
            }
            self = .publicKey(key)
        case "EC":
            let curves: [String: PublicKey.Curve] = ["P-256": .p256, "P-384": .p384]
            guard let curve = jwk["crv"]?.string.flatMap({ curves[$0] }), let x = bytes("x"), let y = bytes("y"),
                let key = PublicKey(curve: curve, x: x, y: y)
            else { return nil }
            self = .publicKey(key)
        case "oct":
            guard let secret = bytes("k"), !secret.isEmpty else { return nil }
            self = .secret(secret)
        default: return nil
        }
    }

    /// Whether the signature is this key's; `none` and algorithms of other kinds of keys never are. [RFC 7518 §3]
    func verifies(_ token: JSONWebToken) -> Bool {
        switch self {
        case .hmac(let key):
            guard let hash = Self.hmacAlgorithms[token.algorithm] else { return false }
            return hash.isValidHMAC(token.signature, of: token.signed, key: key)
        case .publicKey(let key):
            guard let (scheme, hash) = Self.signatureAlgorithms[token.algorithm] else { return false }
            return key.isValidSignature(token.signature, of: token.signed, scheme: scheme, hash: hash)
        }
    }

    private static let hmacAlgorithms: [String: HashFunction] = ["HS256": .sha256, "HS384": .sha384, "HS512": .sha512]

    private static let signatureAlgorithms: [String: (PublicKey.Scheme, HashFunction)] = [
        "RS256": (.rsaPKCS1, .sha256), "RS384": (.rsaPKCS1, .sha384), "RS512": (.rsaPKCS1, .sha512),
        "PS256": (.rsaPSS, .sha256),
        "ES256": (.ecdsa(.p256), .sha256), "ES384": (.ecdsa(.p384), .sha384),
    ]
}

/// A JWK set, by key identifier. [RFC 7517 §5]
package struct TokenKeySet: Sendable {
    let keys: [(id: String?, key: TokenKey)]
    /// Of the PEM text or the JWK set.
    package private(set) var contentHash: UInt64?

    package init(secret: [UInt8]) { keys = [(nil, TokenKey.secret(secret))] }

    /// - Returns: nil for what is no PEM of a usable public key.
    package init?(pem: String) {
        guard let key = TokenKey(pem: pem) else { return nil }
        keys = [(nil, key)]
        contentHash = ContentHash.ofLines(pem.bytes)
    }

    /// The claims of a token that one of the keys has signed and that holds now; nil for any other.
    /// - Parameter now: seconds since 1970.
    package func claims(of token: [UInt8], now: Int64) -> JSONValue? {
        guard let token = JSONWebToken(token), verifies(token), token.isInTime(now: now) else { return nil }
        return token.claims
    }

    /// - Throws: when it is no set or none of its keys can be used.
    package init(json bytes: [UInt8]) throws(AccessFailure) {
        guard let items = JSONValue(bytes)?["keys"]?.items else { throw AccessFailure("it is not a JWK set") }
        keys = items.compactMap { item in TokenKey(jwk: item).map { (item["kid"]?.string, $0) } }
        guard !keys.isEmpty else { throw AccessFailure("the JWK set has no usable key") }
        contentHash = ContentHash.of(items.map(\.text).sorted().joined().bytes)
    }

    /// Whether the token names a `kid` that is not in the set, so that a newer set might verify it.
    package func lacksKey(of token: JSONWebToken) -> Bool {
        guard let id = token.keyID, !keys.contains(where: { $0.id == id }) else { return false }
        // A key without an identifier may have signed it.
        return !verifies(token)
    }

    /// Whether one of the keys that the token may mean has signed it.
    package func verifies(_ token: JSONWebToken) -> Bool {
        keys.contains { id, key in
            (id == nil || token.keyID == nil || id == token.keyID) && key.verifies(token)
        }
    }
}
