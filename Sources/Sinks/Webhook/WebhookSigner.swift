import Buffers
package import ConfigSchema
import Cryptography
import HTTPClient
package import RowQueue
import RuleEngine

/// Signs requests with HMAC-SHA256.
package struct WebhookSigner: Sendable {
    package enum Scheme: String, Sendable, CaseIterable {
        /// Standard Webhooks: signs `<webhook-id>.<webhook-timestamp>.<body>` with every key.
        case standard
        /// `X-Hub-Signature-256` over the body.
        case github
        /// A DingTalk robot's `timestamp` and `sign` in the query. The body is not signed.
        case dingtalk
        /// A Feishu or Lark bot's `timestamp` and `sign` in the JSON body, whose other members are not signed.
        case feishu

        /// The default of `success_when`. A robot reports its errors with status 200.
        var successCondition: String? {
            switch self {
            case .standard, .github: nil
            case .dingtalk: "body.errcode = 0"
            case .feishu: "body.code = 0"
            }
        }
    }

    /// The form of a compressed body that a signature covers.
    package enum Coverage: String, Sendable, CaseIterable { case uncompressed, compressed }

    /// What a signature may add to a body: `,"sign":"…","timestamp":"…"`.
    static let maxBodyBytes = 80

    let scheme: Scheme
    /// Nil for a signature of each form, since a receiver may verify before or after it decompresses.
    var coverage: Coverage?
    private let secret: SecretString
    private let keys: [SecretKey]

    /// - Parameter secrets: the current one first. For the standard scheme, `whsec_` starts a key in base64.
    package init(_ scheme: Scheme, secrets: [SecretString]) throws(SinkFailure) {
        precondition(!secrets.isEmpty, "A signer has a secret.")
        self.scheme = scheme
        secret = secrets[0]
        keys = try secrets.map { secret throws(SinkFailure) in
            var key = Array(secret.revealed.utf8)
            if scheme == .standard, secret.revealed.hasPrefix("whsec_") {
                // Receivers' libraries accept a key without its padding.
                let text = key.dropFirst(6)
                guard
                    let decoded = Base64.decode(
                        text + repeatElement(0x3D, count: (4 - text.count % 4) % 4))
                else { throw SinkFailure("a signing secret starts with whsec_ but the rest is not base64") }
                key = decoded
            }
            guard !key.isEmpty else { throw SinkFailure("the signing secret is empty") }
            return SecretKey(key)
        }
    }

    /// Whether a secret without the prefix is base64 of a key's usual length.
    static func looksEncoded(_ secret: String) -> Bool {
        secret.utf8.count >= 20 && Base64.decode(Array(secret.utf8)) != nil
    }

    /// Adds the headers of `standard` or `github`. A configured header of the same name wins, and is what gets signed.
    /// - Parameters:
    ///   - compressed: nil if the body is sent as it is.
    ///   - seconds: since 1970.
    func sign(_ body: Bytes, compressed: Bytes?, id: DeliveryID, seconds: Int, _ headers: HeaderLines) {
        var bodies = [body]
        if let compressed, coverage != .uncompressed { bodies = coverage == nil ? [body, compressed] : [compressed] }
        switch scheme {
        case .dingtalk, .feishu: break
        case .github:
            headers.appendMissing("X-Hub-Signature-256") { output in
                output.append("sha256=")
                HashFunction.sha256.hmac(Array(bodies[0]), key: keys[0]).withUnsafeBytes {
                    HexText.append($0, to: output)
                }
            }
        case .standard:
            headers.appendMissing("webhook-id", value: id.append)
            headers.appendMissing("webhook-timestamp") { $0.append(decimal: seconds) }
            var signatures: [String] = []
            for body in bodies {
                let parts = [headers.value(of: "webhook-id"), headers.value(of: "webhook-timestamp"), body]
                let message = Array(parts.map { Array($0 ?? Bytes(start: nil, count: 0)) }.joined(separator: ".".utf8))
                signatures += keys.map { "v1," + Base64.encode(HashFunction.sha256.hmac(message, key: $0)) }
            }
            headers.appendMissing("webhook-signature") { $0.append(signatures.joined(separator: " ")) }
        }
    }

    /// For `dingtalk`: the secret is the key, and `<milliseconds>\n<secret>` the message.
    /// - Returns: the signature.
    func sign(url: OutputBuffer, milliseconds: Int) -> String {
        let message = Array("\(milliseconds)\n\(secret.revealed)".utf8)
        let signature = Base64.encode(HashFunction.sha256.hmac(message, key: keys[0]))
        URLQuery.set("timestamp", to: String(milliseconds), in: url)
        URLQuery.set("sign", to: signature, in: url)
        return signature
    }

    /// For `feishu`: `<seconds>\n<secret>` is the key, and the message is empty. Replaces the body's own members of those names.
    /// - Returns: the signature.
    /// - Throws: if the body is not a JSON object.
    func sign(_ body: Bytes, seconds: Int, into output: OutputBuffer) throws(SinkFailure) -> String {
        let key = SecretKey(Array("\(seconds)\n\(secret.revealed)".utf8))
        let signature = Base64.encode(HashFunction.sha256.hmac([], key: key))
        let arena = Arena()
        defer { withExtendedLifetime(arena) {} }
        output.removeAll()
        let problem: String
        do throws(EvaluationError) {
            let object = try JSON.decodeIfValid(body, in: arena)
            if object.kind == .object {
                let added = try [("timestamp", String(seconds)), ("sign", signature)].map {
                    name, text throws(EvaluationError) in
                    Member(key: try arena.string(name).bytes, value: try arena.string(text))
                }
                let others = object.members.filter { member in !added.contains { $0.key.elementsEqual(member.key) } }
                try JSON.append(try arena.object(others + added), to: output)
                return signature
            }
            problem = "it is not a JSON object"
        } catch { problem = error.explanation }
        throw SinkFailure("the body cannot take Feishu's signature: \(problem)")
    }
}
