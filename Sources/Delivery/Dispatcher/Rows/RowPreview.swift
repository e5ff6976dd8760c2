package import Buffers
package import RowQueue
package import RuleEngine

/// What a sink would do with a row.
package enum RowPreview: Sendable {
    case request(RequestPreview)
    /// For a server that does not speak HTTP: what inline tests compare, and the same in the form of a request.
    case record(KeyValuePairs<String, StoredValue>, RequestPreview)
    /// The path is absolute, and the text is without its line feed.
    case line(path: String, text: [UInt8])
}

extension RowRenderer {
    /// - Parameter output: holds one rendered row and nothing else.
    package func preview(_ parts: RenderedParts, of output: OutputBuffer) -> RowPreview? {
        let bodyStart = parts.target + parts.headers
        return preview(
            target: Bytes(rebasing: output.bytes[..<parts.target]),
            headers: Bytes(rebasing: output.bytes[parts.target..<bodyStart]),
            body: Bytes(rebasing: output.bytes[bodyStart...]))
    }

    /// The row's request with secrets masked; nil for a sink that sends none.
    func maskedRequest(_ frame: RowFrame, attempt: Int = 1) -> RequestPreview? {
        let numbers = (AttemptNumber(), AttemptNumber(), AttemptNumber())
        defer { withExtendedLifetime(numbers) {} }
        let preview = preview(
            target: numbers.0.put(attempt, into: frame.target), headers: numbers.1.put(attempt, into: frame.headers),
            body: numbers.2.put(attempt, into: frame.body))
        switch preview {
        case .request(let request), .record(_, let request): return mask.masking(request)
        case .line, nil: return nil
        }
    }
}
