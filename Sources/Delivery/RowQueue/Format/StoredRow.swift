package import Buffers

/// One use of a sink by a rule. A changed rule counts from zero, while its earlier rows count for its earlier generation.
package struct UseKey: Hashable, Sendable {
    package var ruleID: String
    /// Among the uses by the same rule.
    package var place: Int
    /// Each node numbers its own, so it is not stored.
    package var generation: Int

    package init(ruleID: String, place: Int, generation: Int = 0) {
        self.ruleID = ruleID
        self.place = place
        self.generation = generation
    }

    /// Of rows that cannot be read.
    package static let unknown = UseKey(ruleID: "unknown", place: 0)

    /// Stands for the use in the store's index, so that rows can be counted without reading them.
    var note: UInt32 { UInt32(truncatingIfNeeded: stableHash(text: ruleID, seed: UInt64(truncatingIfNeeded: place))) }
}

/// A row in a stream, borrowed from the reader. The numbers are big-endian:
///
///     frame · attempt mark (8) · place of the use (4) · target length (4) · target · rule id
package struct StoredRow {
    private static let fixedBytes = 16
    /// The ``definition`` of an unrendered row. No action has it, so version 0.3 also renders such a row before it sends it.
    static let noDefinition = UInt64.max

    package let frame: RowFrame
    /// Identifies what the frame was rendered for: the action's definition if it holds its row, and else the origin of its URL.
    package internal(set) var definition: UInt64
    package internal(set) var hasForeignKey: Bool
    let trailer: Bytes
    private let targetEnd: Int

    /// What follows the frames of one use.
    static func trailer(_ use: UseKey, target: [UInt8], attemptMark: Int) -> [UInt8] {
        OutputBuffer.encode { output in
            output.append(bigEndian: Int64(attemptMark))
            output.append(bigEndian: Int32(clamping: use.place))
            output.append(bigEndian: UInt32(target.count))
            output.append(target)
            output.append(use.ruleID)
        }
    }

    /// Nil if the bytes are not a row.
    init?(_ body: Bytes) {
        guard let frame = RowFrame(checking: body) else { return nil }
        self.init(frame, trailer: Bytes(rebasing: body[frame.length...]))
    }

    init?(_ frame: RowFrame, trailer: Bytes) {
        guard trailer.count >= Self.fixedBytes else { return nil }
        self.frame = frame
        self.trailer = trailer
        definition = frame.header.tag
        hasForeignKey = frame.header.flags.contains(.hasForeignKey)
        targetEnd = Self.fixedBytes + Int(trailer.loadUnaligned(fromByteOffset: 12, as: UInt32.self).bigEndian)
        guard targetEnd <= trailer.count else { return nil }
    }

    /// The number that stands for the attempt's in the process that rendered the frame.
    package var attemptMark: Int { Int(trailer.loadUnaligned(as: Int64.self).bigEndian) }

    /// The target of a frame that has none.
    package var target: Bytes { Bytes(rebasing: trailer[Self.fixedBytes..<targetEnd]) }

    package var use: UseKey {
        UseKey(
            ruleID: String(decoding: trailer[targetEnd...], as: UTF8.self),
            place: Int(trailer.loadUnaligned(fromByteOffset: 8, as: Int32.self).bigEndian))
    }

    /// Appends the stored form of a frame.
    static func append(
        _ frame: RowFrame, definition: UInt64, flags: RowHeader.Flags, trailer: Bytes, to output: OutputBuffer
    ) {
        let mark = output.count
        output.append(frame.bytes)
        RowFrame(start: output.start + output.head + mark).update { header in
            header.tag = definition
            header.flags = flags
        }
        output.append(trailer)
    }
}
