import Buffers
import MQTTClient

/// The start of a generated payload, big-endian: "SLB1", run (4 bytes), publisher (4), sequence (8), send time (8).
struct Stamp {
    static var size: Int { 28 }
    private static var magic: UInt32 { 0x534C_4231 }

    var run: UInt32
    var publisher: UInt32
    var sequence: Int
    var time: Nanoseconds

    func write(to target: UnsafeMutableRawPointer) {
        target.storeBytes(of: Self.magic.bigEndian, as: UInt32.self)
        target.storeBytes(of: run.bigEndian, toByteOffset: 4, as: UInt32.self)
        target.storeBytes(of: publisher.bigEndian, toByteOffset: 8, as: UInt32.self)
        target.storeBytes(of: sequence.bigEndian, toByteOffset: 12, as: Int.self)
        target.storeBytes(of: time.bigEndian, toByteOffset: 20, as: Int.self)
    }
}

extension Stamp {
    /// Nil for any other payload. The ranges keep arithmetic on a foreign stamp from overflowing.
    init?(_ payload: Bytes) {
        guard payload.count >= Self.size, payload.loadUnaligned(as: UInt32.self).bigEndian == Self.magic else {
            return nil
        }
        run = payload.loadUnaligned(fromByteOffset: 4, as: UInt32.self).bigEndian
        publisher = payload.loadUnaligned(fromByteOffset: 8, as: UInt32.self).bigEndian
        sequence = payload.loadUnaligned(fromByteOffset: 12, as: Int.self).bigEndian
        time = payload.loadUnaligned(fromByteOffset: 20, as: Int.self).bigEndian
        guard sequence >= 0, sequence < 1 << 40, time >= 0 else { return nil }
    }
}
