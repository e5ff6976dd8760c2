import Access
import Broker
import ConfigSchema
import Foundation
import JSONTree
import Sinks

// Requests, attempts and dead letters as text and as JSON. What a client or a receiver wrote is escaped in text, so that
// it cannot control a terminal.

/// Indented `name: value` lines, without those that have no value.
private func fields(_ fields: [(name: String, value: String?)]) -> String {
    fields.compactMap { name, value in
        value.flatMap { $0.isEmpty ? nil : "  \(name.padded(to: 12)): \($0.escaped)\n" }
    }.joined()
}

private func milliseconds(_ microseconds: Int) -> Double { Double(microseconds) / 1000 }

extension RequestPreview {
    var details: String {
        let shownBody = body.map { String(decoding: $0.prefix(4096), as: UTF8.self) + ($0.count > 4096 ? "…" : "") }
        return "  \(method) \(url.escaped)\n" + fields(headers.map { ($0.name, $0.value) } + [("body", shownBody)])
    }

    var data: JSONValue {
        let text = body.flatMap { String(validating: $0, as: UTF8.self) }
        return .object([
            "method": .string(method), "url": .string(url),
            "headers": .object(Dictionary(headers.map { ($0.name, .string($0.value)) }) { first, _ in first }),
            "body": JSONValue(text: text ?? body.map { Data($0).base64EncodedString() }),
            "body_encoding": .string(text == nil && body != nil ? "base64" : "utf8"),
        ])
    }
}

extension DeliveryAttempt {
    /// What happens to the rows, unless the attempt was their last.
    private var outcome: String {
        switch verdict {
        case .delivered: "delivered"
        case .permanent: "refused"
        case .retryable, .paused, .obstructed: "retry"
        }
    }

    var line: String {
        var parts = [
            Timestamp.rfc3339(milliseconds: time), outcome.padded(to: 9), "status=\(status.map { "\($0)" } ?? "none")",
            "attempt=\(number)", "rows=\(rows)", "ms=\(milliseconds(timings.total))", "id=\(id.text)",
        ]
        if let messageID = messageID.text { parts.append("message_id=\(messageID)") }
        if let reason = verdict.reason, reason != "HTTP status \(status ?? 0)" { parts.append("error=\"\(reason)\"") }
        if let location { parts.append("location=\(location)") }
        if !response.isEmpty { parts.append("response=\(response.prefix(200))") }
        return parts.joined(separator: " ").escaped + "\n"
    }

    var details: String {
        fields([
            ("time", Timestamp.rfc3339(milliseconds: time)), ("webhook-id", id.text), ("message id", messageID.text),
            ("attempt", "\(number)"), ("status", status.map { "\($0)" }), ("error", verdict.reason),
            ("duration", "\(milliseconds(timings.total)) ms"), ("location", location), ("response", response),
        ])
    }

    var data: JSONValue {
        let phases = [
            "resolved": timings.resolved, "connected": timings.connected, "tls": timings.tlsDone,
            "first_byte": timings.firstByte, "total": timings.total,
        ]
        return .object([
            "at": .integer(Int(time)), "id": .string(id.text), "message_id": JSONValue(text: messageID.text),
            "rows": .integer(rows), "attempt": .integer(number), "status": status.map(JSONValue.integer) ?? .null,
            "outcome": .string(outcome), "error": JSONValue(text: verdict.reason),
            "location": JSONValue(text: location),
            "response": .string(response), "timings_ms": .object(phases.mapValues { .number(milliseconds($0)) }),
        ])
    }
}

extension DeadLetter {
    var details: String {
        "Dead letter \(number):\n"
            + fields([
                ("time", Timestamp.rfc3339(milliseconds: time)), ("sink", sink), ("rule", ruleID), ("cause", cause),
                ("error", reason), ("attempts", "\(attempts)"), ("webhook-id", deliveryID), ("message id", messageID),
                ("location", location), ("response", response),
            ]) + "Request:\n" + request.details
    }

    var data: JSONValue {
        .object([
            "number": .integer(Int(number)), "id": .string(deliveryID), "message_id": JSONValue(text: messageID),
            "at": .integer(Int(time)), "sink": .string(sink), "rule": .string(ruleID), "cause": .string(cause),
            "error": .string(reason), "attempts": .integer(attempts), "status": status.map(JSONValue.integer) ?? .null,
            "location": JSONValue(text: location), "response": .string(response), "request": request.data,
        ])
    }
}
