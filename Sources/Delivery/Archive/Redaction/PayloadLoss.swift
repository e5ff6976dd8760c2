package import Buffers
package import RuleEngine

/// Why a rule must not get the stored payload of a row: it would read values that the device has not sent.
package enum PayloadLoss {
    case payload
    /// A protobuf field without presence, which reads as its type's zero.
    case field
    /// The row is an event about a message, such as its delivery, and does not repeat the payload.
    case notStored

    /// Nil if all that was removed reads as undefined.
    /// - Parameter members: the row's `redacted_members`.
    package init?(of payload: Bytes, members: Value, _ declaration: PayloadDeclaration, in arena: Arena) {
        guard let codec = declaration.codec else { return nil }
        guard !payload.isEmpty else {
            self = .payload
            return
        }
        let names = members.elements.map { String(decoding: $0.bytes, as: UTF8.self) }
        guard declaration.format == .protobuf, !names.isEmpty else { return nil }
        do throws(EvaluationError) {
            let filter = try ValueFilter(MemberPaths(names), from: .plain, scratch: OutputBuffer(), arena: arena)
            guard try filter.filtered(try codec.decode(payload, in: arena)) != nil else { return nil }
        } catch {
            // It no longer fits the schema, and a rule may still read some of its fields.
        }
        self = .field
    }

    package var explanation: String {
        switch self {
        case .payload: "redaction has withheld a payload"
        case .field: "redaction has removed a protobuf field, which a rule would read as zero"
        case .notStored: "the archive stores this event without the payload, which the rule reads"
        }
    }
}
