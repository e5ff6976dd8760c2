import Buffers
package import JSONTree

/// A JSON Web Token in its compact form, taken apart and not yet believed. [RFC 7519] [RFC 7515 §7.1]
package struct JSONWebToken {
    let algorithm: String
    let keyID: String?
    package let claims: JSONValue
    let signature: [UInt8]
    /// What was signed: the first two parts with their dot.
    let signed: [UInt8]

    /// - Returns: nil for what is no token at all, which another authenticator may understand.
    package init?(_ bytes: [UInt8]) {
        guard bytes.count <= 64 * 1024 else { return nil }
        let parts = bytes.split(separator: UInt8(ascii: "."), omittingEmptySubsequences: false)
        guard parts.count == 3, let header = Self.object(parts[0]), let claims = Self.object(parts[1]),
            let signature = Base64.decodeURL(String(decoding: parts[2], as: UTF8.self)),
            let algorithm = header["alg"]?.string,
            // Extensions that must be understood: none is. [RFC 7515 §4.1.11]
            header["crit"] == nil
        else { return nil }
        self.algorithm = algorithm
        keyID = header["kid"]?.string
        self.claims = claims
        self.signature = signature
        signed = Array(bytes[..<parts[1].endIndex])
    }

    /// Whether what stands as a user name is a token: a secret, whoever takes it for a name.
    ///
    /// Strangers are asked about, on the threads that serve everybody: what is long has its form looked at alone, since reading 60 KB of JSON
    /// takes milliseconds.
    package static func stands(inName name: String) -> Bool {
        let bytes = name.bytes
        guard bytes.count(where: { $0 == UInt8(ascii: ".") }) == 2 else { return false }
        return bytes.count > longestRead ? bytes.allSatisfy(isOfToken) : JSONWebToken(bytes) != nil
    }

    /// Whether a name may hold a token, even a damaged one. Only its first bytes are read.
    static func isPart(of name: String) -> Bool {
        let bytes = Array(name.utf8.prefix(1024))
        // `eyJ` is `{"` in Base64.
        let hasHeader = bytes.ranges(of: "eyJ".utf8).contains { range in
            guard bytes.count - range.upperBound >= 12 else { return false }
            return range.lowerBound == 0 || !Character(Unicode.Scalar(bytes[range.lowerBound - 1])).isLetter
        }
        return hasHeader || stands(inName: name)
    }

    /// Stands for a token in logs and events.
    package static let mask = "******"

    private static let longestRead = 2048

    private static func isOfToken(_ byte: UInt8) -> Bool {
        switch byte {
        case UInt8(ascii: "a")...UInt8(ascii: "z"), UInt8(ascii: "A")...UInt8(ascii: "Z"),
            UInt8(ascii: "0")...UInt8(ascii: "9"), UInt8(ascii: "-"), UInt8(ascii: "_"), UInt8(ascii: "."):
            true
        default: false
        }
    }

    /// A user name as people may see it.
    package static func hidden(inName name: String?) -> String? { name.map { stands(inName: $0) ? mask : $0 } }

    private static func object(_ part: ArraySlice<UInt8>) -> JSONValue? {
        guard let bytes = Base64.decodeURL(String(decoding: part, as: UTF8.self)), let json = JSONValue(bytes),
            json.members != nil
        else { return nil }
        return json
    }

    /// Whether the token holds now. [RFC 7519 §4.1] When it was issued (`iat`) does not matter: the issuer's clock may be ahead. [EMQX #13602]
    /// - Parameter now: seconds since 1970.
    package func isInTime(now: Int64) -> Bool {
        // A claim that is there and is no time makes the token invalid rather than endless.
        if let expiry = time("exp") { guard let expiry, now < expiry else { return false } }
        if let start = time("nbf") { guard let start, now >= start else { return false } }
        return true
    }

    /// The `sub` claim. Some issuers write a number there; taken for absent, it would let all their users share sessions.
    package var subject: String? {
        get throws(AccessFailure) {
            switch claims["sub"] {
            case nil, .null: return nil
            case .string(let text): return text
            case .integer(let number): return "\(number)"
            default: throw AccessFailure("sub must be a string or an integer")
            }
        }
    }

    package var expiresAt: Int64? { time("exp").flatMap { $0 } }

    /// A claim's seconds since 1970, which some issuers write as a text. [EMQX jwt: exp, nbf]
    /// - Returns: nil without the claim; a nil inside for one that is no time.
    private func time(_ claim: String) -> Int64?? {
        claims[claim].map { value -> Int64? in
            guard let text = value.string else { return value.seconds }
            return Int64(text) ?? Double(text).flatMap { JSONValue.number($0).seconds }
        }
    }
}
