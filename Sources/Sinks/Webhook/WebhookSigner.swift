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
    }

    private let scheme: Scheme
    private let keys: [SecretKey]

    /// - Parameter secrets: the current one first. For the standard scheme, `whsec_` starts a key in base64.
    package init(_ scheme: Scheme, secrets: [SecretString]) throws(SinkFailure) {
        self.scheme = scheme
        keys = try secrets.map { secret throws(SinkFailure) in
            var key = Array(secret.revealed.utf8)
            if scheme == .standard, secret.revealed.hasPrefix("whsec_") {
                // Receivers' libraries accept a key without its padding.
                let text = key.dropFirst(6)
                guard
                    let decoded = ByteEncodings.decodeBase64(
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
        secret.utf8.count >= 20 && ByteEncodings.decodeBase64(Array(secret.utf8)) != nil
    }

    /// Adds the signature's headers. A configured header of the same name wins, and is what gets signed.
    /// - Parameter seconds: since 1970.
    func sign(_ body: Bytes, id: DeliveryID, seconds: Int, _ headers: HeaderLines) {
        switch scheme {
        case .github:
            guard let key = keys.first else { return }
            headers.appendMissing("X-Hub-Signature-256") { output in
                output.append("sha256=")
                HashFunction.sha256.hmac(Array(body), key: key).withUnsafeBytes {
                    ByteEncodings.appendHex($0, to: output)
                }
            }
        case .standard:
            headers.appendMissing("webhook-id", value: id.append)
            headers.appendMissing("webhook-timestamp") { $0.append(decimal: seconds) }
            let parts = [headers.value(of: "webhook-id"), headers.value(of: "webhook-timestamp"), body]
            let message = Array(parts.map { Array($0 ?? Bytes(start: nil, count: 0)) }.joined(separator: ".".utf8))
            let signatures = keys.map { "v1," + ByteEncodings.base64(HashFunction.sha256.hmac(message, key: $0)) }
            headers.appendMissing("webhook-signature") { $0.append(signatures.joined(separator: " ")) }
        }
    }
}
