import Mesh

/// What an attempt to hand a command to a node came to, also as that node tells it another one.
enum ProposalOutcome: Sendable {
    case answered(sequence: UInt64, [UInt8])
    /// Certainly not in the log; perhaps another time, or elsewhere.
    case notNow(String)
    /// Certainly not in the log, for good.
    case never(String)
    case unknown(String)

    var encoded: [UInt8] {
        var writer = MetaWriter()
        switch self {
        case .answered(let sequence, let bytes):
            writer.byte(0)
            writer.number(sequence)
            writer.data(bytes)
        case .notNow(let reason):
            writer.byte(1)
            writer.text(reason)
        case .never(let reason):
            writer.byte(2)
            writer.text(reason)
        case .unknown(let reason):
            writer.byte(3)
            writer.text(reason)
        }
        return writer.bytes
    }

    init(decoding bytes: [UInt8]) {
        var reader = MetaReader(bytes)
        do throws(MetaFormatError) {
            switch try reader.byte() {
            case 0: self = .answered(sequence: try reader.number(), try reader.data(limit: MetaLimits.command))
            case 1: self = .notNow(try reader.text(limit: 65_536))
            case 2: self = .never(try reader.text(limit: 65_536))
            default: self = .unknown(try reader.text(limit: 65_536))
            }
        } catch { self = .unknown("cannot read the leader's response: \(error)") }
    }
}
