import Buffers
import RuleEngine
import TestSupport
import Testing

/// Values and, beside them, the JSON text that they must come to, put together in the plainest way.
private struct RandomValues {
    var random: SplitMix64
    let bench: Workbench

    private static let letters: [(raw: String, escaped: String)] = [
        ("a", "a"), ("b", "b"), (" ", " "), ("/", "/"), ("\"", "\\\""), ("\\", "\\\\"), ("\n", "\\n"),
        ("\u{1}", "\\u0001"),
        ("é", "é"), ("中", "中"), ("🐸", "🐸"), ("\u{7F}", "\u{7F}"),
    ]

    /// Mostly text of which nothing is escaped, in all lengths that matter.
    mutating func text() throws -> (bytes: Bytes, json: String) {
        let count = [0, 1, 5, 15, 16, 17, 33, 127, 128, 129, 700].randomElement(using: &random) ?? 0
        let isPlain = Int.random(in: 0..<3, using: &random) > 0
        var (raw, json) = ("", "\"")
        for _ in 0..<count {
            let letter = Self.letters[Int.random(in: 0..<(isPlain ? 4 : Self.letters.count), using: &random)]
            raw += letter.raw
            json += letter.escaped
        }
        return (try bench.bytes(raw), json + "\"")
    }

    /// A number of at most 6 decimals, by its digits.
    mutating func reading() -> (Value, String) {
        let decimals = Int.random(in: 1...6, using: &random)
        let scale = (0..<decimals).reduce(1) { scale, _ in scale * 10 }
        let digits = Int.random(in: 0..<1_000_000_000, using: &random)
        let isNegative = digits > 0 && Bool.random(using: &random)
        var fraction = String(String(scale + digits % scale).dropFirst())
        while fraction.count > 1, fraction.hasSuffix("0") { fraction.removeLast() }
        let value = Double(digits) / Double(scale)
        // Smaller ones have a form with an exponent.
        guard value == 0 || value >= 0.001 else { return (.float(1), "1.0") }
        return (.float(isNegative ? -value : value), "\(isNegative ? "-" : "")\(digits / scale).\(fraction)")
    }

    mutating func value(depth: Int) throws -> (Value, String) {
        switch Int.random(in: 0..<(depth > 0 ? 12 : 8), using: &random) {
        case 0: return (.undefined, "\"undefined\"")
        case 1: return (.null, "null")
        case 2: return Bool.random(using: &random) ? (.true, "true") : (.false, "false")
        case 3:
            let value = Int(truncatingIfNeeded: random.next()) >> Int.random(in: 0..<64, using: &random)
            return (.integer(value), "\(value)")
        case 4: return reading()
        case 5: return (try bench.json("-123456789012345678901234567890"), "-123456789012345678901234567890")
        case 6, 7:
            let (bytes, json) = try text()
            return (.string(bytes), json)
        case 8, 9:
            let parts = try (0..<count()).map { _ in try value(depth: depth - 1) }
            return (try bench.arena.array(parts.map(\.0)), "[\(parts.map(\.1).joined(separator: ","))]")
        default:
            // In order, since keys are compared by their bytes.
            let parts = try (0..<count()).map { number in
                let (bytes, json) = try text()
                let key = "\(String(1000 + number))" + String(decoding: bytes, as: UTF8.self)
                let (value, text) = try value(depth: depth - 1)
                return (
                    Member(key: try bench.bytes(key), value: value), "\"\(1000 + number)\(json.dropFirst()):\(text)"
                )
            }
            return (try bench.arena.object(parts.map(\.0)), "{\(parts.map(\.1).joined(separator: ","))}")
        }
    }

    private mutating func count() -> Int { [0, 1, 2, 7, 8, 9, 40].randomElement(using: &random) ?? 0 }
}

/// What a value is written as, whatever its neighbours are and however much room the output has left.
@Suite struct JSONWriteTests {
    @Test func `arrays and objects of all kinds of values are written in full`() throws {
        let seed = TestSize.seed
        for round in 0..<400 {
            let bench = Workbench()
            var values = RandomValues(random: SplitMix64(seed: seed &+ UInt64(round)), bench: bench)
            let (value, expected) = try values.value(depth: 3)
            let output = OutputBuffer(capacity: 16)
            let before = Array(repeating: UInt8(ascii: "x"), count: Int.random(in: 0..<600, using: &values.random))
            output.append(before)
            try JSON.append(value, to: output)
            #expect(output.bytes.dropFirst(before.count).elementsEqual(expected.utf8), "seed \(seed), round \(round)")
        }
    }

    @Test func `an undefined value is null where a rule asks for it`() throws {
        let bench = Workbench()
        let list = try bench.arena.array([.undefined, try bench.arena.array([.undefined])])
        #expect(try bench.encoded(list, undefinedAs: .null) == "[null,[null]]")
    }

    @Test func `texts and keys without any memory are empty ones`() throws {
        let bench = Workbench()
        let row = try bench.arena.object([Member(key: Value.emptyString.bytes, value: .emptyString)])
        let list = try bench.arena.array([.emptyString, row, .emptyArray, .emptyObject])
        #expect(try bench.encoded(list) == #"["",{"":""},[],{}]"#)
    }

    @Test func `the deepest values that are written`() throws {
        let bench = Workbench()
        var (full, empty) = (Value.integer(1), Value.emptyArray)
        for _ in 0..<255 { (full, empty) = (try bench.arena.array([full]), try bench.arena.array([empty])) }
        full = try bench.arena.array([full])
        let (opening, closing) = (String(repeating: "[", count: 256), String(repeating: "]", count: 256))
        #expect(try bench.encoded(full) == opening + "1" + closing)
        #expect(try bench.encoded(empty) == opening + closing)
        for deepest in [full, empty] {
            let deeper = try bench.arena.array([deepest])
            #expect(failure { _ = try bench.encoded(deeper) } == .depthLimit)
        }
    }
}
