package import Buffers
import RowQueue
package import RuleEngine

/// Turns the columns of an event, or any row of a rule, into a row of the archive. It runs on a shard, and allocates only in
/// the arena.
package struct ArchiveRowWriter {
    private var (id, event, clientID, username) = (Value.undefined, Value.undefined, Value.undefined, Value.undefined)
    private var (peerHost, peerName, topic, qos) = (Value.undefined, Value.undefined, Value.undefined, Value.undefined)
    private var (flags, payload, reason, properties) = (
        Value.undefined, Value.undefined, Value.undefined, Value.undefined
    )
    private var isRedacted = false
    /// For a typed payload that was encoded again: the redacted names, which ``StoredFormats`` reads.
    private var redactedMembers = Value.undefined

    /// - Parameter row: what `SELECT *` gives.
    /// - Returns: whether it has appended a ``PackedRow``, and not the line.
    package static func append(
        _ row: Value, at milliseconds: Int64, redaction: Redaction? = nil, to output: OutputBuffer, arena: Arena
    ) throws(EvaluationError) -> Bool {
        guard row.kind == .object else { throw .badArgument(function: "archive", reason: "the row is not an object") }
        var writer = ArchiveRowWriter()
        // The members without a column are collected at the output's end, and then become one text.
        let mark = output.count
        let typed = redaction?.typed(row: row, scratch: output, arena: arena)
        let isRedactedMetric = try typed?.isRedactedMetric(row) == true
        for member in row.members where !writer.take(member) {
            if isRedactedMetric || typed?.isExposed(in: member.value) == true {
                writer.isRedacted = true
                continue
            }
            let value = try writer.redacted(member, redaction, scratch: output, arena)
            try appendDetail(member.key, value, keepsBytes: arena.keepsBytes, marksText: true, to: output, mark)
        }
        if let redaction, writer.hasContent { try writer.redactContent(redaction, typed, scratch: output, arena) }
        try writer.appendDetails(to: output, mark, arena)
        if writer.isRedacted {
            try appendDetail(Value.string("redacted_members").bytes, writer.redactedMembers, to: output, mark)
            try appendDetail(Value.string("redacted").bytes, .true, to: output, mark)
        }
        if output.count > mark { output.append(UInt8(ascii: "}")) }
        let detail =
            output.count > mark ? try arena.string(copying: Bytes(rebasing: output.bytes[mark...])) : .undefined
        output.truncate(to: mark)
        let columns = writer.columns(at: milliseconds, detail: detail)
        let isPacked = columns.textBytes + writer.id.bytes.count <= PackedRow.maxBytes
        if isPacked { columns.pack(into: output) } else { columns.appendLine(to: output) }
        return isPacked
    }

    /// - Returns: false for a member that belongs in `detail`.
    @inline(__always)
    private mutating func take(_ member: Member) -> Bool {
        let (key, value) = (member.key, member.value)
        switch key.first ?? 0 {
        case UInt8(ascii: "i") where key.equals("id"): id = value
        case UInt8(ascii: "e") where key.equals("event"): event = value
        case UInt8(ascii: "c") where key.equals("clientid"): clientID = value
        case UInt8(ascii: "u") where key.equals("username"): username = value
        case UInt8(ascii: "p") where key.equals("payload"): payload = value
        case UInt8(ascii: "p") where key.equals("peerhost"): peerHost = value
        case UInt8(ascii: "p") where key.equals("peername"): peerName = value
        case UInt8(ascii: "p") where key.equals("pub_props"): properties = value
        case UInt8(ascii: "t") where key.equals("topic"): topic = value
        case UInt8(ascii: "q") where key.equals("qos"): qos = value
        case UInt8(ascii: "f") where key.equals("flags"): flags = value
        case UInt8(ascii: "r") where key.equals("reason") || key.equals("reason_code") || key.equals("result"):
            // A fault names parts of the payload, and viewers see the column. The members are sorted by their keys.
            if event.bytes.equals("schema.validation_failed") || event.bytes.equals("message.transformation_failed") {
                return false
            }
            reason = value
        default:
            return key.equals("timestamp") || key.equals("node") || key.equals("metadata")
                || key.equals("publish_received_at")
        }
        return true
    }

    private mutating func redacted(_ column: Member, _ redaction: Redaction?, scratch: OutputBuffer, _ arena: Arena)
        throws(EvaluationError) -> Value
    {
        let value = column.value
        guard let redaction, !Self.isEmpty(value) else { return value }
        var column = column
        column.value = try redacted(properties: value, redaction, scratch: scratch, arena)
        guard let rest = try redaction.redacted(column: column, scratch: scratch, arena: arena) else {
            return column.value
        }
        isRedacted = true
        return rest
    }

    private mutating func redacted(
        properties value: Value, _ redaction: Redaction?, scratch: OutputBuffer, _ arena: Arena
    )
        throws(EvaluationError) -> Value
    {
        guard let rest = try redaction?.redacted(properties: value, scratch: scratch, arena: arena) else {
            return value
        }
        isRedacted = true
        return rest
    }

    private mutating func redactContent(
        _ redaction: Redaction, _ typed: TypedRedaction?, scratch: OutputBuffer, _ arena: Arena
    ) throws(EvaluationError) {
        properties = try redacted(properties: properties, redaction, scratch: scratch, arena)
        // In a message's row, only a rule sets the reason. An event's may be `bad_username_or_password`.
        if event.bytes.isEmpty || event.bytes.equals("message.publish"),
            let rest =
                try typed?.isExposed(in: reason) == true
                ? .emptyString : redaction.redacted(payload: reason.bytes, scratch: scratch, arena: arena)
        {
            reason = rest
            isRedacted = true
        }
        let rest: Value?
        let hasRedactedTopic = try typed?.hasRedactedTopic() == true
        if hasRedactedTopic || typed?.isWithheld(payload.bytes) == true {
            rest = .emptyString
        } else if let typed, let codec = typed.codec(of: payload.bytes) {
            rest = typed.redacted(payload.bytes, as: codec)
            if rest?.bytes.isEmpty == false { redactedMembers = try redaction.memberNames(in: arena) }
        } else {
            let plain = try redaction.redacted(payload: payload.bytes, scratch: scratch, arena: arena)
            let withoutMetrics = try typed?.withoutMetrics(json: (plain ?? payload).bytes)
            rest = withoutMetrics ?? plain
        }
        guard let rest else { return }
        payload = rest
        isRedacted = true
    }

    /// Events about a message that has a row of its own do not repeat its content.
    package static func hasContent(event name: Bytes, reason: Bytes) -> Bool {
        name.equals("message.publish")
            || !(name.equals("message.delivered") || name.equals("message.acked") || name.equals("delivery.dropped")
                || name.equals("message.queued") || reason.equals("no_subscribers"))
    }

    private var hasContent: Bool { Self.hasContent(event: event.bytes, reason: reason.bytes) }

    private func appendDetails(to output: OutputBuffer, _ mark: Int, _ arena: Arena) throws(EvaluationError) {
        if id.bytes.isEmpty { try Self.appendDetail(Value.string("peername").bytes, peerName, to: output, mark) }
        guard hasContent, properties.kind == .object else { return }
        try Self.appendDetail(Value.string("pub_props").bytes, properties, to: output, mark)
        let correlation = properties.member(Value.string("Correlation-Data").bytes).bytes
        guard !PayloadEncoding.isUTF8(correlation) else { return }
        output.append(#","correlation_data_base64":""# as StaticString)
        Base64.append(correlation, to: output)
        output.append(UInt8(ascii: "\""))
    }

    private static func appendDetail(
        _ key: Bytes, _ value: Value, keepsBytes: Bool = false, marksText: Bool = false, to output: OutputBuffer,
        _ mark: Int
    )
        throws(EvaluationError)
    {
        guard !isEmpty(value) else { return }
        output.append(UInt8(ascii: output.count == mark ? "{" : ","))
        JSON.appendString(key, to: output)
        output.append(UInt8(ascii: ":"))
        try JSON.append(
            value, to: output, undefinedAs: .null, keepsBytes: keepsBytes, marksText: marksText,
            limit: EvaluationLimits.maxRowBytes)
    }

    /// Such as `{"User-Property": {}}`.
    private static func isEmpty(_ value: Value) -> Bool {
        value.kind == .undefined
            || value.kind == .object
                && value.members.allSatisfy { $0.value.kind == .object && $0.value.members.isEmpty }
    }

    private var host: Bytes {
        guard peerHost.bytes.isEmpty, let colon = peerName.bytes.lastIndex(of: UInt8(ascii: ":")) else {
            return peerHost.bytes
        }
        let host = peerName.bytes[..<colon]
        return Bytes(rebasing: host.first == UInt8(ascii: "[") ? host.dropFirst().dropLast() : host)
    }

    private func columns(at milliseconds: Int64, detail: Value) -> PackedRow {
        var row = PackedRow(timestamp: milliseconds, id: .text(id.bytes))
        row.event = event.bytes
        row.clientID = clientID.bytes
        row.username = username.bytes
        row.peerHost = host
        row.topic = topic.bytes
        if qos.kind == .integer, (0...2).contains(qos.integer) { row.qos = qos.integer }
        let retain = flags.kind == .object ? flags.member(Value.string("retain").bytes) : .undefined
        row.isRetained = retain.kind == .boolean && retain.boolean
        if hasContent { row.payload = payload.bytes }
        row.reason = reason.bytes
        row.detail = detail.bytes
        return row
    }
}
