/// Reads a stored or received record field by field. Integers are little-endian, except for ``bigEndian(_:)``. Reading
/// past the end yields zeros and sets ``hasFailed``.
public struct StoredReader {
    @usableFromInline let bytes: Bytes
    @usableFromInline var position = 0
    public var hasFailed = false

    @inlinable public init(_ bytes: Bytes) { self.bytes = bytes }

    @inlinable public var isAtEnd: Bool { hasFailed || position == bytes.count }
    /// Whether all bytes have been read, and none was missing.
    @inlinable public var isComplete: Bool { !hasFailed && position == bytes.count }
    @inlinable public var rest: Bytes { Bytes(rebasing: bytes[position...]) }

    @inlinable public mutating func byte() -> UInt8 { integer(UInt8.self) }
    @inlinable public mutating func flag() -> Bool { byte() != 0 }

    @inlinable @inline(__always)
    public mutating func integer<T: FixedWidthInteger & BitwiseCopyable>(_ type: T.Type = T.self) -> T {
        let part = take(MemoryLayout<T>.size)
        guard part.count == MemoryLayout<T>.size else { return 0 }
        return T(littleEndian: part.loadUnaligned(as: type))
    }

    @inlinable @inline(__always)
    public mutating func bigEndian<T: FixedWidthInteger & BitwiseCopyable>(_ type: T.Type) -> T {
        integer(type).byteSwapped
    }

    @inlinable @inline(__always)
    public mutating func take(_ count: Int) -> Bytes {
        guard count >= 0, count <= bytes.count - position else {
            hasFailed = true
            return Bytes(start: nil, count: 0)
        }
        defer { position += count }
        return Bytes(rebasing: bytes[position..<(position + count)])
    }

    /// A count of 4 bytes, then so many bytes.
    @inlinable public mutating func counted() -> Bytes { take(Int(integer(UInt32.self))) }
    public mutating func text() -> String { String(decoding: counted(), as: UTF8.self) }
    public mutating func optional() -> Bytes? { flag() ? counted() : nil }

    @inlinable public mutating func range() -> Range<UInt64> {
        let (lower, upper): (UInt64, UInt64) = (integer(), integer())
        return lower..<max(lower, upper)
    }

    /// A count of 4 bytes, then so many elements.
    public mutating func list<Element>(_ element: (inout StoredReader) -> Element) -> [Element] {
        var (left, elements) = (integer(UInt32.self), [Element]())
        while left > 0, !hasFailed {
            elements.append(element(&self))
            left -= 1
        }
        return elements
    }
}

extension OutputBuffer {
    @inlinable @inline(__always)
    public func append<T: FixedWidthInteger & BitwiseCopyable>(littleEndian value: T) {
        reserve(MemoryLayout<T>.size)
        writePointer.storeBytes(of: value.littleEndian, as: T.self)
        advance(MemoryLayout<T>.size)
    }

    @inlinable public func append(flag: Bool) { append(flag ? 1 : 0 as UInt8) }

    @inlinable public func append(counted bytes: Bytes) {
        append(littleEndian: UInt32(bytes.count))
        append(bytes)
    }

    public func append(counted bytes: [UInt8]) { bytes.withUnsafeBytes { append(counted: $0) } }

    public func append(counted text: String) {
        append(littleEndian: UInt32(text.utf8.count))
        append(text)
    }

    public func append(optional bytes: [UInt8]?) {
        append(flag: bytes != nil)
        if let bytes { append(counted: bytes) }
    }

    @inlinable public func append(range: Range<UInt64>) {
        append(littleEndian: range.lowerBound)
        append(littleEndian: range.upperBound)
    }

    public func append<Elements: Collection>(list: Elements, _ element: (Elements.Element) -> Void) {
        append(littleEndian: UInt32(list.count))
        list.forEach(element)
    }

    /// The bytes that `body` appends.
    public static func encode(_ body: (OutputBuffer) -> Void) -> [UInt8] {
        let buffer = OutputBuffer()
        body(buffer)
        return withExtendedLifetime(buffer) { Array(buffer.bytes) }
    }
}
