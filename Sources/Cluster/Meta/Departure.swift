/// A member's intent to leave, from the command until its removal. [ADR-0047]
package enum Departure: Hashable, Sendable {
    /// The node is handing over its clients, local rows, retained messages and archive files.
    case draining
    /// It has done so. The cores that stay must reach this entry of the session log before it loses its vote.
    case handedOver(sessionSequence: UInt64)
    /// Another node has asked for its removal, so it hands over nothing.
    case forced
}

/// What a core had when `cluster recover` made it the only one. An excluded core that has more would lose that by a join.
package struct RecoveryPoint: Hashable, Sendable {
    /// The epoch that the recovery began.
    package var epoch: UInt64
    /// The last entry of the session log.
    package var sessionSequence: UInt64
    /// See ``MetaState/changeCount``.
    package var changeCount: UInt64
}

extension MetaState {
    /// Rises with each change of the rules, settings and tables.
    var changeCount: UInt64 { tables.values.reduce(rules.number &+ configurationVersion) { $0 &+ $1.version } }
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

    mutating func recoveries(_ points: [RecoveryPoint]) {
        list(points) { writer, point in
            for number in [point.epoch, point.sessionSequence, point.changeCount] { writer.number(number) }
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

    mutating func recoveries() throws(MetaFormatError) -> [RecoveryPoint] {
        try list(limit: MetaLimits.recoveries) { reader throws(MetaFormatError) in
            RecoveryPoint(
                epoch: try reader.number(), sessionSequence: try reader.number(), changeCount: try reader.number())
        }
    }
}
