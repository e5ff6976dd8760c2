import Testing

@testable import Sinks

@Suite struct RetainedMirrorTests {
    private final class Bridge {
        var mirror = RetainedMirror()
        private let topic = Array("t".utf8)

        func receive(_ payload: String) {
            topic.withUnsafeBytes { topic in
                Array(payload.utf8).withUnsafeBytes { mirror.noteReceived(topic: topic, payload: $0) }
            }
        }

        func runRules(at time: Int64) {
            mirror.noteOffered()
            mirror.noteApplied(now: time)
        }

        /// - Returns: the payloads of the corrections that the row causes.
        func confirm(_ payload: String, madeAt: Int64) -> [String] {
            let bytes = Array(payload.utf8)
            topic.withUnsafeBytes { topic in
                bytes.withUnsafeBytes {
                    mirror.noteConfirmed(topic: topic, payload: $0, madeAt: madeAt, now: 1000) { bytes }
                }
            }
            return mirror.takeCorrections(sentUntil: .max).map { String(decoding: $0, as: UTF8.self) }
        }
    }

    @Test(arguments: [(50, true), (100, true), (101, true), (102, false)] as [(Int64, Bool)])
    func `a row is corrected unless it is certainly later than the message`(madeAt: Int64, isCorrected: Bool) {
        let bridge = Bridge()
        bridge.receive("central")
        bridge.runRules(at: 100)
        #expect(bridge.confirm("site", madeAt: madeAt) == (isCorrected ? ["site"] : []))
    }

    @Test(arguments: [false, true])
    func `a row crosses a message that still waits for the rules`(isOffered: Bool) {
        let bridge = Bridge()
        bridge.receive("central")
        if isOffered { bridge.mirror.noteOffered() }
        #expect(bridge.confirm("site", madeAt: 900) == ["site"])
    }

    @Test func `a row can cross a correction`() {
        let bridge = Bridge()
        bridge.receive("central")
        bridge.runRules(at: 100)
        #expect(bridge.confirm("first", madeAt: 50) == ["first"])
        bridge.runRules(at: 300)
        #expect(bridge.confirm("central", madeAt: 200) == ["central"])
    }

    @Test func `a client that repeats the value it has got causes no correction`() {
        let bridge = Bridge()
        bridge.receive("on")
        #expect(bridge.confirm("on", madeAt: 100).isEmpty)
    }
}
