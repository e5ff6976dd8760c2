import Mesh

/// A member's intent to leave, from the command until its removal. [ADR-0047]
package enum Departure: Hashable, Sendable {
    /// The node is handing over its clients, local rows, retained messages and archive files.
    case draining
    /// It has done so. The cores that stay must reach this entry of the session log before it loses its vote.
    case handedOver(sessionSequence: UInt64)
    /// Another node has asked for its removal, so it hands over nothing.
    case forced
}

extension MetaWriter {
    mutating func departure(_ departure: Departure?) {
        switch departure {
        case nil: byte(0)
        case .draining: byte(1)
        case .handedOver(let sequence):
            byte(2)
            number(sequence)
        case .forced: byte(3)
        }
    }
}

extension MetaReader {
    mutating func departure() throws(MetaFormatError) -> Departure? {
        switch try byte() {
        case 0: nil
        case 1: .draining
        case 2: .handedOver(sessionSequence: try number())
        case 3: .forced
        case let other: throw MetaFormatError("unknown departure \(other)")
        }
    }
}
