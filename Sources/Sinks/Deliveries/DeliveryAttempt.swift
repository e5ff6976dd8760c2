package import HTTPClient

/// One request and how it ended.
package struct DeliveryAttempt: Sendable {
    /// The bytes of a response body that are shown.
    private static let excerptLength = 1024
    /// More is kept, so that a secret that crosses the end of the excerpt is still recognised.
    static let capturedLength = 2 * excerptLength

    /// The request's `webhook-id`.
    package var id: DeliveryID
    /// Of the first row.
    package var messageID: SourceMessageID
    package var rows: Int
    /// 1 for the first.
    package var number: Int
    /// When it ended, in milliseconds since 1970.
    package var time: Int64
    /// Nil if no final status arrived.
    package var status: Int?
    package var timings = HTTPTimings()
    package var verdict = Verdict.delivered
    /// False if the request could not be built or started.
    var wasSent = true
    var rawLocation: String?
    var rawResponse: [UInt8] = []
    var capture: AttemptCapture?
    /// Applied when the attempt is read, which is rare.
    var mask = SecretMask.none

    package var location: String? { rawLocation.map { mask.masking(url: $0) } }

    /// From the first row; nil for what it does not hold.
    package var source: (topic: String?, clientID: String?) { capture?.source(mask) ?? (nil, nil) }

    /// With the start of its body, and secrets masked. Nil if no request was built.
    package var request: (preview: RequestPreview, isTruncated: Bool)? { capture?.request(mask) }

    /// The start of the response body, with secrets masked.
    package var response: String {
        var masked = mask.masking(rawResponse)[...]
        if rawResponse.count == Self.capturedLength { masked = masked.dropLast(Self.excerptLength) }
        return String(decoding: masked.prefix(Self.excerptLength), as: UTF8.self)
    }
}
