package import RowQueue

/// One request and how it ended.
package struct DeliveryAttempt: Sendable {
    /// Microseconds from the start. A phase that did not occur, as on a reused connection, is 0.
    package struct Timings: Sendable {
        package var resolved = 0
        package var connected = 0
        package var tlsDone = 0
        package var requestStarted = 0
        package var firstByte = 0
        package var total = 0
    }

    /// The bytes of a response body that are shown.
    private static let excerptLength = 1024
    /// More is captured, so that a secret that crosses the end of the excerpt is still recognised.
    package static let capturedLength = 2 * excerptLength

    /// The request's `webhook-id`.
    package let id: DeliveryID
    /// Of the first row.
    package let messageID: SourceMessageID
    package let rows: Int
    /// 1 for the first.
    package let number: Int
    /// When it ended, in milliseconds since 1970.
    package let time: Int64
    package let verdict: Verdict
    /// The receiver's code; nil if none arrived.
    package var status: Int?
    /// The index in `SinkDefinition.responseClasses`; 0 if no answer arrived.
    package var responseClass = 0
    /// What dead letters call a refusal, such as `HTTP 400`.
    package var cause: String?
    package var timings = Timings()
    /// False if the request could not be built or started.
    package var wasSent = true
    package var rawLocation: String?
    package var rawResponse: [UInt8] = []
    /// For an action that replies. The delivery log does not hold it.
    package var received: ReceivedResponse?
    package var capture: AttemptCapture?
    /// Applied when the attempt is read, which is rare.
    package var mask = SecretMask.none

    package init(id: DeliveryID, messageID: SourceMessageID, rows: Int, number: Int, time: Int64, verdict: Verdict) {
        self.id = id
        self.messageID = messageID
        self.rows = rows
        self.number = number
        self.time = time
        self.verdict = verdict
    }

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
