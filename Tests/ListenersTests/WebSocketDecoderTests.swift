import Buffers
import Listeners
import Testing

/// A client's frame. `first` holds the flags and the opcode.
private func frame(_ first: UInt8, _ payload: [UInt8], mask: [UInt8] = [0x37, 0xFA, 0x21, 0x3D]) -> [UInt8] {
    let count = payload.count
    let lengthBytes = count < 126 ? 0 : count < 65_536 ? 2 : 8
    var bytes: [UInt8] = [first, 0x80 | UInt8(lengthBytes == 0 ? count : lengthBytes == 2 ? 126 : 127)]
    for index in (0..<lengthBytes).reversed() { bytes.append(UInt8(truncatingIfNeeded: count >> (8 * index))) }
    bytes += mask
    for (index, byte) in payload.enumerated() { bytes.append(byte ^ mask[index % 4]) }
    return bytes
}

private func filler(_ count: Int) -> [UInt8] { (0..<count).map { UInt8(truncatingIfNeeded: $0) } }

@Suite struct WebSocketDecoderTests {
    struct Outcome: Equatable, Sendable {
        var data: [UInt8] = []
        var pongs: [UInt8] = []
        var end: WebSocketDecoder.End?
    }

    struct Case: Sendable, CustomTestStringConvertible {
        let testDescription: String
        let bytes: [UInt8]
        let outcome: Outcome

        init(_ name: String, _ frames: [[UInt8]], _ outcome: Outcome) {
            testDescription = name
            bytes = Array(frames.joined())
            self.outcome = outcome
        }
    }

    private static let maxFrameSize = 65_536
    private static let invalid = Outcome(end: .violation(.protocolError))
    private static let tooLarge = Outcome(end: .violation(.tooLarge))

    static let cases: [Case] = [
        Case("two messages", [frame(0x82, [1, 2]), frame(0x82, [3])], Outcome(data: [1, 2, 3])),
        Case("empty fragments", [frame(0x02, []), frame(0x00, []), frame(0x80, [7])], Outcome(data: [7])),
        Case("7-bit length", [frame(0x82, filler(125))], Outcome(data: filler(125))),
        Case("16-bit length", [frame(0x82, filler(126))], Outcome(data: filler(126))),
        Case("64-bit length", [frame(0x82, filler(65_536))], Outcome(data: filler(65_536))),
        Case(
            "ping between fragments", [frame(0x02, [1]), frame(0x89, [8, 9]), frame(0x80, [2])],
            Outcome(data: [1, 2], pongs: [0x8A, 2, 8, 9])),
        Case("empty ping", [frame(0x89, [])], Outcome(pongs: [0x8A, 0])),
        Case("pong", [frame(0x8A, [1])], Outcome()),
        Case("close", [frame(0x82, [1]), frame(0x88, [3, 232]), frame(0x82, [2])], Outcome(data: [1], end: .closed)),
        Case("text", [frame(0x81, [65])], Outcome(end: .violation(.unacceptableData))),
        Case("unmasked", [[0x82, 1, 0]], invalid),
        Case("reserved bit", [frame(0xC2, [1])], invalid),
        Case("unknown opcode", [frame(0x83, [1])], invalid),
        Case("continuation without a message", [frame(0x80, [1])], invalid),
        Case("message in a message", [frame(0x02, []), frame(0x82, [1])], invalid),
        Case("long ping", [frame(0x89, filler(126))], invalid),
        Case("fragmented ping", [frame(0x09, [1])], invalid),
        Case("one byte over the limit", [[0x82, 0xFF, 0, 0, 0, 0, 0, 1, 0, 1]], tooLarge),
        Case("largest length", [[0x82], [UInt8](repeating: 0xFF, count: 9)], tooLarge),
    ]

    private func decode(_ bytes: [UInt8], pieceSize: () -> Int) -> Outcome {
        var decoder = WebSocketDecoder(maxFrameSize: Self.maxFrameSize)
        let pongs = OutputBuffer()
        var outcome = Outcome()
        var rest = bytes[...]
        while !rest.isEmpty {
            var piece = Array(rest.prefix(pieceSize()))
            rest = rest.dropFirst(piece.count)
            let result = piece.withUnsafeMutableBytes { decoder.decode($0, pongs: pongs) }
            outcome.data += piece[..<result.count]
            outcome.end = result.end
        }
        outcome.pongs = withExtendedLifetime(pongs) { Array(pongs.bytes) }
        return outcome
    }

    @Test(arguments: cases)
    func `frames decode the same however they are split [MQTT-6.0.0-1] [MQTT-6.0.0-2]`(_ entry: Case) {
        for size in [1, 3, 13, Int.max] { #expect(decode(entry.bytes) { size } == entry.outcome) }
    }

    @Test(arguments: [UInt64(1), 2, 3, 4])
    func `random streams decode to their payload, and damaged ones do not depend on the split`(seed: UInt64) {
        var random = SplitMix64(seed: seed)
        func randomBytes(max: Int, min: Int = 0) -> [UInt8] {
            (0..<Int.random(in: min...max, using: &random)).map { _ in UInt8(truncatingIfNeeded: random.next()) }
        }
        for _ in 0..<50 {
            var stream: [UInt8] = []
            var expected = Outcome()
            var isInMessage = false
            for _ in 0..<8 {
                let isPing = random.next() % 4 == 0
                let payload = randomBytes(max: isPing ? 125 : 200)
                var first: UInt8 = 0x89
                if isPing {
                    expected.pongs += [0x8A, UInt8(payload.count)] + payload
                } else {
                    first = isInMessage ? 0 : 2
                    isInMessage = Bool.random(using: &random)
                    if !isInMessage { first |= 0x80 }
                    expected.data += payload
                }
                stream += frame(first, payload, mask: randomBytes(max: 4, min: 4))
            }
            #expect(decode(stream) { Int.random(in: 1...40, using: &random) } == expected)
            for byte in randomBytes(max: 60) { stream[Int.random(in: stream.indices, using: &random)] = byte }
            let whole = decode(stream) { .max }
            #expect(decode(stream) { Int.random(in: 1...40, using: &random) } == whole)
        }
    }

    @Test func `a server frame uses the shortest length`() {
        let headers: [Int: [UInt8]] = [
            125: [125], 126: [126, 0, 126], 65_535: [126, 255, 255], 65_536: [127, 0, 0, 0, 0, 0, 1, 0, 0],
        ]
        for (count, length) in headers {
            let (out, payload) = (OutputBuffer(), filler(count))
            payload.withUnsafeBytes { WebSocketOpcode.binary.appendFrame($0, to: out) }
            let expected: [UInt8] = [0x82] + length + payload
            #expect(withExtendedLifetime(out) { Array(out.bytes) } == expected)
        }
    }
}
