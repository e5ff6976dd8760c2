import RowQueue

/// A row of an action with `reply` that was delivered or has failed. It counts as queued, and stays in its log, until it has a
/// ``ReplyEnd``.
struct AnsweredRow {
    let frame: [UInt8]
    let attempts: Int
    let status: Int?
    /// Nil if it was delivered.
    let failure: RowFailure?
    /// Until its reply is rendered.
    var response: ReceivedResponse?

    init(delivered frame: RowFrame, attempts: Int, response: ReceivedResponse?) {
        self.frame = Array(frame.bytes)
        self.attempts = attempts
        self.response = response
        status = response?.status
        failure = nil
    }

    init(failed frame: RowFrame, _ failure: RowFailure) {
        var failure = failure
        response = failure.lastAttempt?.received.take()
        self.frame = Array(frame.bytes)
        self.failure = failure
        attempts = failure.attempts
        status = response?.status
    }

    func withFrame<Result>(_ body: (RowFrame) -> Result) -> Result {
        frame.withUnsafeBytes { bytes in
            guard let frame = RowFrame(checking: bytes) else {
                preconditionFailure("It was copied from a whole frame.")
            }
            return body(frame)
        }
    }
}

/// What has become of a row's reply. With neither a message nor a problem, no reply was due.
struct ReplyEnd {
    /// It is committed.
    var message: OutgoingMessage?
    /// Why the publisher has not got the response.
    var problem: String?
}

/// The replies of an action. Each row that is delivered or fails counts once.
package struct ReplyCounters: Sendable, Equatable {
    package private(set) var success = 0
    package private(set) var failed = 0
    /// No reply was due, as for a message without a Response Topic.
    package private(set) var skipped = 0

    package var named: [(name: String, value: Int)] {
        [("reply.success", success), ("reply.failed", failed), ("reply.skipped", skipped)]
    }

    mutating func count(_ end: ReplyEnd) {
        if end.problem != nil {
            failed += 1
        } else if end.message != nil {
            success += 1
        } else {
            skipped += 1
        }
    }

    static func += (sum: inout ReplyCounters, more: ReplyCounters) {
        sum.success += more.success
        sum.failed += more.failed
        sum.skipped += more.skipped
    }
}
