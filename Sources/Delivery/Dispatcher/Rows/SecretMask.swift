import ConfigSchema
import RowQueue

/// Hides known secrets in text that is shown to operators or stored with a dead letter.
package final class SecretMask: Sendable {
    package static let none = SecretMask([])
    private static let stars = Array("******".utf8)
    /// A shorter value would match ordinary text.
    private static let minLength = 4

    /// Longest first, so that a secret that contains another is hidden whole.
    private let secrets: [[UInt8]]

    package convenience init(_ secrets: [String]) { self.init(bytes: secrets.map { Array($0.utf8) }) }

    private init(bytes: [[UInt8]]) {
        secrets = Set(bytes).filter { $0.count >= Self.minLength }.sorted { $0.count > $1.count }
    }

    package func adding(_ more: [String]) -> SecretMask { SecretMask(bytes: secrets + more.map { Array($0.utf8) }) }

    package func masking(_ bytes: [UInt8]) -> [UInt8] {
        secrets.reduce(bytes) { Self.holds($0, $1) ? $0.replacing($1, with: Self.stars) : $0 }
    }

    /// Most texts hold no secret, and `replacing` is slow to find that out.
    private static func holds(_ text: [UInt8], _ secret: [UInt8]) -> Bool {
        stride(from: 0, through: text.count - secret.count, by: 1).contains { start in
            text[start] == secret[0] && text[start..<start + secret.count].elementsEqual(secret)
        }
    }

    package func masking(_ text: String) -> String {
        secrets.isEmpty ? text : String(decoding: masking(Array(text.utf8)), as: UTF8.self)
    }

    /// Also hides the values of query parameters that are named like credentials.
    package func masking(url: String) -> String {
        let url = masking(url)
        guard let mark = url.firstIndex(of: "?") else { return url }
        let parameters = url[url.index(after: mark)...].split(separator: "&", omittingEmptySubsequences: false).map {
            let name = String($0.prefix { $0 != "=" })
            let isCredential = CredentialName.isOne(name) || ["sig", "sign", "signature", "code"].contains(name)
            return name.count < $0.count && isCredential ? name + "=******" : String($0)
        }
        return url[...mark] + parameters.joined(separator: "&")
    }

    func masking(_ request: RequestPreview) -> RequestPreview {
        RequestPreview(
            method: request.method, url: masking(url: request.url),
            headers: request.headers.map { name, value in
                let isCredential = CredentialName.isOne(name) && name.lowercased() != "idempotency-key"
                return (name, isCredential ? "******" : masking(value))
            }, body: request.body.map(masking))
    }
}
