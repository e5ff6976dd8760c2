import Buffers
import ConfigSchema
import RowQueue

/// Hides known secrets in text that is shown to operators or stored with a dead letter, in any form that ``EscapedText`` reads.
package final class SecretMask: Sendable {
    package static let none = SecretMask([])
    private static let stars = Array("******".utf8)
    /// A shorter value would match ordinary text.
    private static let minLength = 4

    /// A secret's first `length` bytes have been read, and the text goes on at `position`.
    private struct Progress: Hashable {
        let secret: Int
        var length = 0
        var position: Int
    }

    private let secrets: [[UInt8]]
    /// The bytes of a text at which a secret may start.
    private let starts: Set<UInt8>

    package convenience init(_ secrets: [String]) { self.init(known: [], secrets) }

    private init(known: [[UInt8]], _ more: [String]) {
        // A receiver may quote a part of a URL after decoding it.
        let forms = more.flatMap { [Array($0.utf8), PercentEncoding.decodeLeniently($0.utf8)] }
        secrets = Array(Set(known + forms)).filter { $0.count >= Self.minLength }
        starts = Set(secrets.map { $0[0] } + EscapedText.markers)
    }

    package func adding(_ more: [String]) -> SecretMask { SecretMask(known: secrets, more) }

    /// Secrets that overlap are hidden as one.
    package func masking(_ bytes: [UInt8]) -> [UInt8] {
        guard !secrets.isEmpty else { return bytes }
        let text = EscapedText(bytes: bytes)
        var masked: [UInt8] = []
        var done = 0
        for start in bytes.indices where starts.contains(bytes[start]) {
            guard let end = endOfSecret(in: text, from: start) else { continue }
            if start >= done { masked += bytes[done..<start] + Self.stars }
            done = max(done, end)
        }
        return done == 0 ? bytes : masked + bytes[done...]
    }

    /// Of the longest one that starts there.
    private func endOfSecret(in text: EscapedText, from start: Int) -> Int? {
        var end: Int?
        var open: [Progress] = []
        var seen: Set<Progress> = []
        func advance(_ progress: Progress, by readings: [EscapedText.Reading]) {
            let rest = secrets[progress.secret][progress.length...]
            for reading in readings where rest.starts(with: reading.bytes) {
                let next = Progress(
                    secret: progress.secret, length: progress.length + reading.bytes.count, position: reading.end)
                if rest.count == reading.bytes.count {
                    end = max(end ?? 0, reading.end)
                } else if seen.insert(next).inserted {
                    open.append(next)
                }
            }
        }
        let first = text.readings(at: start)
        for secret in secrets.indices { advance(Progress(secret: secret, position: start), by: first) }
        while let progress = open.popLast() { advance(progress, by: text.readings(at: progress.position)) }
        return end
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
