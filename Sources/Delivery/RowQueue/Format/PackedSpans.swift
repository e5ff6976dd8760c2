import Buffers

/// Stores spans in about 9 bytes each. When several shards store rows slowly, their streams alternate, and each row has a span of
/// its own. The encoding is only ever in memory.
package struct PackedSpans {
    private var bytes: ContiguousArray<UInt8> = []

    package init(_ spans: [RowSpan]) {
        var previous = Previous()
        for span in spans {
            let stream = span.first.rawValue >> 44
            bytes.append(varint: stream)
            bytes.append(varint: span.first.rawValue &- exchange(&previous[stream], with: span.first.rawValue))
            bytes.append(varint: UInt64(bitPattern: span.queuedAt &- exchange(&previous.time, with: span.queuedAt)))
            bytes.append(varint: span.rows)
            bytes.append(varint: UInt64(span.bytes))
            bytes.append(varint: UInt64(span.use))
        }
        bytes = bytes.withUnsafeBufferPointer { ContiguousArray($0) }
    }

    /// Decodes the spans, in order.
    package func unpack(limit: Int = .max) -> [RowSpan] {
        var (spans, previous, offset) = ([RowSpan](), Previous(), 0)
        func next() -> UInt64 { bytes.varint(at: &offset) }
        while offset < bytes.count, spans.count < limit {
            let stream = next()
            previous[stream] &+= next()
            previous.time &+= Int64(bitPattern: next())
            let (rows, size, use) = (next(), Int(next()), Int(next()))
            var span = RowSpan(RowPlace(rawValue: previous[stream]), use: use, bytes: size, queuedAt: previous.time)
            span.rows = rows
            spans.append(span)
        }
        return spans
    }

    /// The values from which a span is encoded as a difference.
    private struct Previous {
        var time: Int64 = 0
        private var places = [UInt64](repeating: 0, count: 64)

        subscript(stream: UInt64) -> UInt64 {
            get { places[Int(stream % 64)] }
            set { places[Int(stream % 64)] = newValue }
        }
    }
}
