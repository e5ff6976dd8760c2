package import Buffers

/// Names one delivery. It is the same in all attempts, and is never used for another.
///
/// The high half is random for each appender, and the low half counts.
public struct DeliveryID: BitwiseCopyable, Sendable, Hashable {
    package var high: UInt64
    package var low: UInt64

    package init(high: UInt64, low: UInt64) {
        self.high = high
        self.low = low
    }

    private static let textLength = 32

    /// - Parameter letters: what is added to the digits from 10 on.
    private func writeHex(to target: UnsafeMutableRawPointer, letters: UInt8 = 0x57) {
        for position in 0..<Self.textLength {
            let nibble =
                UInt8(truncatingIfNeeded: (position < 16 ? high : low) &>> UInt64(60 - (position & 15) * 4)) & 15
            target.storeBytes(of: nibble &+ (nibble < 10 ? 0x30 : letters), toByteOffset: position, as: UInt8.self)
        }
    }

    package func append(to output: OutputBuffer) { append(to: output, letters: 0x57) }

    fileprivate func append(to output: OutputBuffer, letters: UInt8) {
        output.reserve(Self.textLength)
        writeHex(to: output.writePointer, letters: letters)
        output.advance(Self.textLength)
    }

    /// 32 lower-case hexadecimal digits.
    package var text: String {
        String(unsafeUninitializedCapacity: Self.textLength) { buffer in
            guard let start = buffer.baseAddress else { return 0 }
            writeHex(to: UnsafeMutableRawPointer(start))
            return Self.textLength
        }
    }
}

/// The 128-bit id of the MQTT message that a row was made from; zero for an event without a message.
package struct SourceMessageID: BitwiseCopyable, Sendable, Equatable {
    package var high: UInt64
    package var low: UInt64

    package static let none = SourceMessageID(high: 0, low: 0)

    package init(high: UInt64, low: UInt64) {
        self.high = high
        self.low = low
    }

    /// As the column `id` shows it.
    package var text: String? { self == .none ? nil : DeliveryID(high: high, low: low).text.uppercased() }

    package func append(to output: OutputBuffer) { DeliveryID(high: high, low: low).append(to: output, letters: 0x37) }
}
