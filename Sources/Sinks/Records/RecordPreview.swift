package import Buffers

/// A request as text, without the headers that are generated when it is sent.
package struct RequestPreview: Sendable {
    package let method: String
    package let url: String
    package let headers: [(name: String, value: String)]
    package let body: [UInt8]?
}

/// What a sink would do with a record.
package enum RecordPreview: Sendable {
    case request(RequestPreview)
    /// The path is absolute, and the text is without its line feed.
    case line(path: String, text: [UInt8])
}

extension RecordRenderer {
    /// - Parameter output: holds one rendered row and nothing else.
    package func preview(_ parts: RenderedParts, of output: OutputBuffer) -> RecordPreview? {
        let bodyStart = parts.target + parts.headers
        return preview(
            target: Bytes(rebasing: output.bytes[..<parts.target]),
            headers: Bytes(rebasing: output.bytes[parts.target..<bodyStart]),
            body: Bytes(rebasing: output.bytes[bodyStart...]))
    }

    /// The record's request with secrets masked; nil for a sink that sends none.
    func maskedRequest(_ record: SinkRecord, attempt: Int = 1) -> RequestPreview? {
        let numbers = (AttemptNumber(), AttemptNumber(), AttemptNumber())
        defer { withExtendedLifetime(numbers) {} }
        let preview = preview(
            target: numbers.0.put(attempt, into: record.target), headers: numbers.1.put(attempt, into: record.headers),
            body: numbers.2.put(attempt, into: record.body))
        guard case .request(let request) = preview else { return nil }
        return mask.masking(request)
    }
}
