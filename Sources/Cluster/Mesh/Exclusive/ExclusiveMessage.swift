package import Buffers
package import Topics

/// A client's hold on an exclusive filter.
package struct ExclusiveHold: Sendable, Equatable {
    /// Without its `$exclusive/`.
    package var filter: ByteString
    package var client: ByteString
    /// Since when, as a ``HybridClock`` reads.
    package var time: UInt64
}

/// What a batch on the lane `exclusives` begins with.
private enum ExclusiveBatch: UInt8 {
    case claim = 19, answer, held
}

/// What nodes say to each other about exclusive filters; see ``ExclusiveClaims``.
package enum ExclusiveMessage: Sendable, Equatable {
    /// A client of this node wants these.
    case claim(UInt64, client: ByteString, time: UInt64, filters: [ByteString])
    /// The answer to it: these it can't have.
    case answer(UInt64, refused: [ByteString])
    /// Clients of this node have these.
    case held([ExclusiveHold])

    package var batch: OutputBuffer {
        let buffer = OutputBuffer(capacity: 128)
        switch self {
        case .claim(let number, let client, let time, let filters):
            buffer.append(ExclusiveBatch.claim.rawValue)
            buffer.append(littleEndian: number)
            buffer.append(littleEndian: time)
            buffer.append(wireText: client.text)
            for filter in filters { buffer.append(wireText: filter.text) }
        case .answer(let number, let refused):
            buffer.append(ExclusiveBatch.answer.rawValue)
            buffer.append(littleEndian: number)
            for filter in refused { buffer.append(wireText: filter.text) }
        case .held(let holds):
            buffer.append(ExclusiveBatch.held.rawValue)
            for hold in holds {
                buffer.append(littleEndian: hold.time)
                buffer.append(wireText: hold.client.text)
                buffer.append(wireText: hold.filter.text)
            }
        }
        return buffer
    }

    /// The same as the answer to a call.
    package var bytes: [UInt8] {
        let batch = batch
        return withExtendedLifetime(batch) { Array(batch.bytes) }
    }

    /// - Returns: nil when these are not the bytes of such a message.
    package init?(_ batch: Bytes) {
        var reader = StoredReader(batch)
        switch ExclusiveBatch(rawValue: reader.byte()) {
        case .claim:
            let number = reader.integer(UInt64.self)
            let time = reader.integer(UInt64.self)
            let client = ByteString(reader.wireText())
            self = .claim(number, client: client, time: time, filters: Self.filters(&reader))
        case .answer:
            let number = reader.integer(UInt64.self)
            self = .answer(number, refused: Self.filters(&reader))
        case .held:
            var holds: [ExclusiveHold] = []
            while !reader.isAtEnd {
                let time = reader.integer(UInt64.self)
                let client = ByteString(reader.wireText())
                holds.append(ExclusiveHold(filter: ByteString(reader.wireText()), client: client, time: time))
            }
            self = .held(holds)
        default: return nil
        }
        guard reader.isComplete else { return nil }
    }

    private static func filters(_ reader: inout StoredReader) -> [ByteString] {
        var filters: [ByteString] = []
        while !reader.isAtEnd { filters.append(ByteString(reader.wireText())) }
        return filters
    }
}

extension OutputBuffer {
    /// At most 65,535 bytes, as client identifiers and filters are.
    fileprivate func append(wireText text: String) {
        var text = text
        text.withUTF8 { append(shortCounted: Bytes($0)) }
    }
}

extension StoredReader {
    fileprivate mutating func wireText() -> String { String(decoding: shortCounted(), as: UTF8.self) }
}
