import Buffers

/// FNV-1a, to compare state between nodes.
struct StateDigest {
    private(set) var value = FNV1a.basis

    mutating func add(_ number: UInt64) {
        value = FNV1a.step(value, number)
        value ^= value >> 32
    }

    mutating func add(_ bytes: [UInt8]) {
        add(UInt64(bytes.count))
        for byte in bytes { add(UInt64(byte)) }
    }
}
