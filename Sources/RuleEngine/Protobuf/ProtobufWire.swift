import Buffers

/// A cursor over the fields of one message. It knows no schema. [protobuf.dev/programming-guides/encoding]
struct ProtobufWire {
    enum WireType: UInt8, BitwiseCopyable {
        case varint, fixed64, delimited, startGroup, endGroup, fixed32
    }

    struct Tag {
        let number: UInt32
        let wireType: WireType
    }

    /// The payload's first byte, from which offsets count.
    private let origin: UnsafeRawPointer
    private var next: UnsafeRawPointer
    private let end: UnsafeRawPointer

    /// - Parameter part: of the payload that begins at `origin`.
    @inline(__always)
    init(_ part: Bytes, origin: UnsafeRawPointer) {
        self.origin = origin
        next = part.baseAddress ?? origin
        end = next + part.count
    }

    @inline(__always) var isAtEnd: Bool { next == end }
    @inline(__always) var offset: Int { next - origin }

    @inline(never)
    static func fault(_ reason: StaticString, at offset: Int) -> EvaluationError {
        .decodePayload(PayloadFault(reason.description, offset: offset))
    }

    @inline(never)
    static func depthFault(at offset: Int) -> EvaluationError {
        .decodePayload(PayloadFault(EvaluationError.depthLimit.explanation, offset: offset))
    }

    @inline(__always)
    mutating func tag() throws(EvaluationError) -> Tag {
        let start = offset
        let bits = try varint()
        guard bits >= 8, bits <= UInt32.max, bits & 7 <= 5 else {
            throw Self.fault("a field has an invalid number or wire type", at: start)
        }
        let wireType = WireType(rawValue: UInt8(truncatingIfNeeded: bits & 7)).unsafelyUnwrapped
        return Tag(number: UInt32(truncatingIfNeeded: bits >> 3), wireType: wireType)
    }

    @inline(__always)
    mutating func varint() throws(EvaluationError) -> UInt64 {
        if _fastPath(next < end), case let byte = next.load(as: UInt8.self), _fastPath(byte < 0x80) {
            next += 1
            return UInt64(byte)
        }
        let start = offset
        var bits: UInt64 = 0
        var shift: UInt64 = 0
        while next < end {
            let byte = next.load(as: UInt8.self)
            next += 1
            bits |= UInt64(byte & 0x7F) &<< shift
            if byte < 0x80 { return bits }
            shift &+= 7
            guard shift < 70 else { throw Self.fault("a varint is longer than 10 bytes", at: start) }
        }
        throw Self.fault("the message ends inside a field", at: start)
    }

    /// The bits of a varint or of a fixed-width number.
    @inline(__always)
    mutating func number(_ wireType: WireType) throws(EvaluationError) -> UInt64 {
        switch wireType {
        case .fixed32: UInt64(UInt32(littleEndian: try take(4).loadUnaligned(as: UInt32.self)))
        case .fixed64: UInt64(littleEndian: try take(8).loadUnaligned(as: UInt64.self))
        default: try varint()
        }
    }

    /// The bytes that follow a length.
    @inline(__always)
    mutating func delimited() throws(EvaluationError) -> Bytes {
        let start = offset
        let length = try varint()
        guard length <= UInt64(truncatingIfNeeded: end - next) else {
            throw Self.fault("a field is longer than the rest of its message", at: start)
        }
        let bytes = Bytes(start: next, count: Int(truncatingIfNeeded: length))
        next += bytes.count
        return bytes
    }

    /// The fields of the group that this tag has opened. The cursor ends after the group's closing tag.
    @inline(__always)
    mutating func group(_ tag: Tag, depth: Int) throws(EvaluationError) -> Bytes {
        let (fields, after) = try extent(ofGroup: tag.number, depth: depth)
        next = after
        return fields
    }

    /// Skips the value that follows this tag.
    @inline(__always)
    mutating func skip(_ tag: Tag, depth: Int) throws(EvaluationError) {
        if tag.wireType == .delimited {
            _ = try delimited()
        } else if tag.wireType == .varint {
            _ = try varint()
        } else if tag.wireType == .startGroup {
            _ = try group(tag, depth: depth)
        } else {
            guard tag.wireType != .endGroup else {
                throw Self.fault("an end-group tag has no matching start", at: offset - 1)
            }
            _ = try take(tag.wireType == .fixed32 ? 4 : 8)
        }
    }

    @inline(__always)
    private mutating func take(_ count: Int) throws(EvaluationError) -> UnsafeRawPointer {
        guard end - next >= count else { throw Self.fault("the message ends inside a field", at: offset) }
        defer { next += count }
        return next
    }

    /// Not mutating, so that the callers' cursor stays in registers.
    @inline(never)
    private func extent(ofGroup number: UInt32, depth: Int) throws(EvaluationError) -> (Bytes, UnsafeRawPointer) {
        guard depth < JSON.maximumDepth else { throw Self.depthFault(at: offset) }
        var wire = self
        while !wire.isAtEnd {
            let fields = Bytes(start: next, count: wire.next - next)
            let tag = try wire.tag()
            if tag.wireType == .endGroup, tag.number == number { return (fields, wire.next) }
            try wire.skip(tag, depth: depth + 1)
        }
        throw Self.fault("a start-group tag has no matching end", at: offset - 1)
    }
}
