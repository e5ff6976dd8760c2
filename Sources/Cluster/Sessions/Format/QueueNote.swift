package import Buffers

/// What a session's queue knows of a message without reading it.
///
///     QoS (2 bits) · retain (1) · extended (1) · size class (12) · subscription identifier (16)
package struct QueueNote: Sendable {
    package let rawValue: UInt32

    package init(rawValue: UInt32) { self.rawValue = rawValue }

    package init(qos: UInt8, isRetained: Bool, target: QueueTarget, size: Int) {
        let identifier = target.fitsNote ? target.identifiers.first ?? 0 : 0
        self.init(qos: qos, isRetained: isRetained, isExtended: !target.fitsNote, identifier: identifier, size: size)
    }

    @inline(__always)
    init(qos: UInt8, isRetained: Bool, isExtended: Bool, identifier: UInt32, size: Int) {
        // Seven significant bits and an exponent.
        let exponent = max(0, Int.bitWidth - size.leadingZeroBitCount - 7)
        let sizeClass = UInt32(min(exponent, 31) << 7 | size >> exponent)
        let flags: UInt32 = (isRetained ? 4 : 0) | (isExtended ? 8 : 0)
        rawValue = UInt32(qos & 3) | flags | sizeClass << 4 | identifier << 16
    }

    package var qos: UInt8 { UInt8(rawValue & 3) }
    package var isRetained: Bool { rawValue & 4 != 0 }
    /// A ``QueueTarget`` precedes the body.
    package var isExtended: Bool { rawValue & 8 != 0 }
    /// The body's size, at most 2 % too low.
    package var size: Int { Int(rawValue >> 4 & 127) << Int(rawValue >> 11 & 31) }
    package var identifier: UInt32 { rawValue >> 16 }
}

/// By which subscriptions a message came.
package struct QueueTarget: Sendable {
    package var identifiers: [UInt32] = []
    /// The whole filter of a shared subscription; otherwise empty.
    package var sharedFilter: [UInt8] = []

    package init(identifiers: [UInt32] = [], sharedFilter: [UInt8] = []) {
        (self.identifiers, self.sharedFilter) = (identifiers.filter { $0 != 0 }, sharedFilter)
    }

    package init(_ input: inout StoredReader) {
        self.init(identifiers: input.list { $0.integer() }, sharedFilter: Array(input.counted()))
    }

    package var fitsNote: Bool { sharedFilter.isEmpty && identifiers.count <= 1 && identifiers.first ?? 0 <= 0xFFFF }

    package func append(to buffer: OutputBuffer) {
        buffer.append(list: identifiers) { buffer.append(littleEndian: $0) }
        buffer.append(counted: sharedFilter)
    }
}
