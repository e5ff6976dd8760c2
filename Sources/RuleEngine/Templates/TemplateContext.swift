internal import Buffers

/// What a rendering may use besides the row.
///
/// Confined to its owner's thread; the owner sets the fields before it renders.
package final class TemplateContext {
    /// Where values live that are made on the way, until its next reset.
    package let arena: Arena
    /// The event's time, milliseconds since 1970 in UTC, for `${date:…}`.
    package var eventMilliseconds: Int64
    /// Seconds to the east of UTC that `${date:…}` shows.
    package var utcOffset: Int
    /// `${meta.rule_id}`
    package var ruleID: String
    /// `${meta.attempt}`: 1 for the first.
    package var attempt: Int
    /// `${meta.delivery_id}`
    package var deliveryID: String
    /// How undefined members of the whole row are written.
    package var undefinedAs: JSON.UndefinedEncoding
    /// How the payload enters JSON.
    package var payloadEncoding = PayloadEncoding.auto
    /// Whether text that is not UTF-8 was written to JSON. The caller resets it before each row.
    package var hasAlteredText = false
    /// See ``CompiledRule/jsonTextOutputs(ofSQL:)``.
    package var jsonTextOutputs: Set<String> = []
    /// Whether the text is JSON that will be encoded in a binary format. It then has ``WrittenBytes``.
    var marksBytes = false
    /// The key of the action whose template has raised an error, until the owner clears it.
    package var failedField: String?
    /// Set by an owner that renders keys.
    package var missing: MissingPlaceholders?
    /// For text on its way to the arena; used by one rendering at a time.
    let scratch = OutputBuffer()
    /// For the patterns of a JSON Schema that a republished payload must match.
    private(set) lazy var regex = RegexWorkspace(clock: .thread)

    package init(
        arena: Arena, eventMilliseconds: Int64 = 0, utcOffset: Int = 0, ruleID: String = "", attempt: Int = 1,
        deliveryID: String = "", undefinedAs: JSON.UndefinedEncoding = .text
    ) {
        self.arena = arena
        self.eventMilliseconds = eventMilliseconds
        self.utcOffset = utcOffset
        self.ruleID = ruleID
        self.attempt = attempt
        self.deliveryID = deliveryID
        self.undefinedAs = undefinedAs
    }

    /// Notes the field in which an error was raised, unless a part of it has been noted.
    package func failure(_ error: EvaluationError, in field: String) -> EvaluationError {
        failedField = failedField ?? field
        return error
    }
}

/// What a placeholder without a value becomes.
package enum MissingPolicy: String, Sendable, CaseIterable {
    /// The text `undefined`, as in EMQX.
    case compat
    /// The rendering raises.
    case strict
    /// Nothing.
    case empty
    /// The text `null`.
    case null
}

/// What values go through on their way into the text.
package enum TemplateEscaping: Sendable {
    /// Nothing: bodies and payloads.
    case none
    /// The inside of a JSON string; literal text too.
    case jsonString
    /// Percent-encoding of all but unreserved characters, so that a value is one part of a URL. [RFC 3986 §2.1]
    case percent
    /// One component of a file path: percent-encoded, and a leading dot as well.
    case fileName
}

extension TemplateEscaping {
    var coversLiterals: Bool { self == .jsonString }

    /// Rewrites what was appended after `mark`.
    func apply(to output: OutputBuffer, from mark: Int, _ context: TemplateContext) throws(EvaluationError) {
        guard self != .none else { return }
        let tail = Bytes(rebasing: output.bytes[mark...])
        guard needsWork(tail) else { return }
        let copy = try context.arena.string(copying: tail).bytes
        output.truncate(to: mark)
        switch self {
        case .none: output.append(copy)
        case .jsonString:
            if !JSON.appendEscaped(copy, to: output), context.payloadEncoding != .utf8 { throw .notText }
        case .percent:
            PercentEncoding.append(copy, to: output)
        case .fileName:
            if copy.first == UInt8(ascii: ".") { output.append("%2E") }
            let rest = Bytes(rebasing: copy[(copy.first == UInt8(ascii: ".") ? 1 : 0)...])
            PercentEncoding.append(rest, to: output)
        }
    }

    private func needsWork(_ text: Bytes) -> Bool {
        switch self {
        case .none: false
        case .jsonString: text.contains { $0 < 0x20 || $0 >= 0x80 || $0 == 0x22 || $0 == 0x5C }
        case .percent: !text.allSatisfy(PercentEncoding.isUnreserved)
        case .fileName: text.first == UInt8(ascii: ".") || !text.allSatisfy(PercentEncoding.isUnreserved)
        }
    }
}
