import Buffers
import MQTTCodec
import TestSupport
import Testing

/// A short form by default; `make fuzz` asks for more rounds.
@Suite struct FuzzTests {
    private let rounds = TestSize.count(2_000, full: 20_000)

    @Test func `every random packet comes back as it was`() {
        let seed = TestSize.seed
        var generator = SplitMix64(seed: seed)
        for round in 0..<rounds {
            let (packet, peer) = generator.packet()
            let bytes = encode(packet, .v5)
            if decode(bytes, .v5, from: peer) != .success(packet) {
                Issue.record("seed \(seed), round \(round): \(packet) from the \(peer): \(bytes)")
                return
            }
        }
    }

    @Test func `damaged packets never trap`() {
        let seed = TestSize.seed
        var generator = SplitMix64(seed: seed)
        var cases = PacketCase.all.map { ($0.bytes, $0.version, $0.peer) }
        cases += ViolationCase.all.map { ($0.bytes, $0.version, $0.peer) }
        var accepted = 0
        for round in 0..<10 * rounds {
            guard let (bytes, version, peer) = cases.randomElement(using: &generator) else { return }
            let damaged = generator.damage(bytes)
            if case .success(.some) = decode(damaged, version, from: peer) { accepted += 1 }
            if let flaw = flaw(in: damaged, version, from: peer) {
                Issue.record("seed \(seed), round \(round): \(flaw): \(damaged)")
                return
            }
        }
        #expect(accepted > rounds / 20, "seed \(seed): the damage leaves nothing to accept")
    }

    @Test func `forwarding damaged properties stays within them`() {
        let seed = TestSize.seed
        var generator = SplitMix64(seed: seed)
        for _ in 0..<rounds {
            let raw = OutputBuffer()
            generator.properties(.publish, from: .server).appendBody(to: raw)
            let damaged = generator.damage(Array(raw.bytes))
            let output = OutputBuffer()
            damaged.withUnsafeBytes { PublishView.forwardableProperties(of: $0, to: output) }
            #expect(output.count <= damaged.count, "seed \(seed)")
        }
    }
}

extension SplitMix64 {
    /// One to four changes: a bit, a byte, a cut, a copy, a length that fits again.
    mutating func damage(_ bytes: [UInt8]) -> [UInt8] {
        var bytes = bytes
        for _ in 0..<Int.random(in: 1...4, using: &self) {
            guard let place = bytes.indices.randomElement(using: &self) else { return bytes }
            switch Int.random(in: 0..<6, using: &self) {
            case 0: bytes[place] ^= 1 << UInt8.random(in: 0..<8, using: &self)
            case 1: bytes[place] = [0, 1, 2, 0x7F, 0x80, 0xFF].randomElement(using: &self) ?? 0
            case 2: bytes.removeSubrange(place..<min(bytes.count, place + 3))
            case 3: bytes.insert(UInt8.random(in: .min ... .max, using: &self), at: place)
            case 4: bytes.insert(contentsOf: bytes[place..<min(bytes.count, place + 8)], at: place)
            default: if bytes.count > 2, bytes.count < 130 { bytes[1] = UInt8(bytes.count - 2) }
            }
        }
        if bytes.count > 2, bytes.count < 130, chance(70) { bytes[1] = UInt8(bytes.count - 2) }
        return bytes
    }
}
