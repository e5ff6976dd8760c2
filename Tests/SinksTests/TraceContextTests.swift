import Buffers
import Dispatcher
import Testing

@Suite struct TraceContextTests {
    static let valid = "00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01"

    /// The parent and the state that a PUBLISH with these user properties gives.
    private func context(_ properties: (String, String)...) -> [String]? {
        func text(_ text: String) -> [UInt8] {
            [UInt8(text.utf8.count >> 8), UInt8(text.utf8.count & 255)] + text.utf8
        }
        let encoded: [UInt8] = [0x01, 1] + properties.flatMap { [0x26] + text($0) + text($1) }
        return encoded.withUnsafeBytes { bytes in
            guard let context = TraceContext(properties: bytes) else { return nil }
            let state = OutputBuffer()
            defer { withExtendedLifetime(state) {} }
            context.appendState(to: state)
            return [context.parent, state.bytes].map { String(decoding: $0, as: UTF8.self) }
        }
    }

    @Test(arguments: [valid, "01" + valid.dropFirst(2) + "-later"])
    func `a valid traceparent is found among other properties`(parent: String) {
        #expect(context(("", ""), ("tracestate", "a=1,b=2"), ("Traceparent", parent)) == [parent, "a=1,b=2"])
    }

    @Test(arguments: [
        "", "undefined", String(valid.dropLast()), valid + "-later", valid.uppercased(), "ff" + valid.dropFirst(2),
        "00-00000000000000000000000000000000-00f067aa0ba902b7-01",
        "00-4bf92f3577b34da6a3ce929d0e0e4736-0000000000000000-01", "01" + valid.dropFirst(2) + "-\r\nx: y",
    ])
    func `an invalid traceparent takes its state along`(parent: String) {
        #expect(context(("traceparent", parent), ("tracestate", "a=1")) == nil)
    }

    @Test func `several tracestates are joined`() {
        let found = context(
            ("tracestate", "a=1 ,\tb=2,,"), ("traceparent", Self.valid), ("tracestate", "x"), ("Tracestate", "c=3"))
        #expect(found == [Self.valid, "a=1,b=2,c=3"])
    }

    @Test(arguments: [
        ([300, 211], [0, 1]), ([300, 212, 9], [2]), ([128, 129, 128, 128, 125, 9], [0, 2, 3, 4]),
        ([128, 128, 128, 126, 9], [0, 1, 2]), (Array(repeating: 5, count: 40), Array(0..<32)),
    ])
    func `a long tracestate loses whole entries`(lengths: [Int], remaining: [Int]) {
        let entries = lengths.enumerated().map { "k\($0 + 10)=" + String(repeating: "x", count: $1 - 4) }
        let found = context(("traceparent", Self.valid), ("tracestate", entries.joined(separator: ",")))
        #expect(found == [Self.valid, remaining.map { entries[$0] }.joined(separator: ",")])
    }

    @Test func `two traceparents are invalid`() {
        #expect(context(("traceparent", Self.valid), ("traceparent", Self.valid)) == nil)
    }

    @Test(arguments: ["undefined", "a=1\r\nx: y", "a=" + String(repeating: "x", count: 511)])
    func `an invalid tracestate is left out`(state: String) {
        #expect(context(("traceparent", Self.valid), ("tracestate", state)) == [Self.valid, ""])
    }
}
