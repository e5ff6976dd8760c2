import Testing

@testable import Sinks

@Suite struct OwnMessagesTests {
    private final class Bridge {
        var own = OwnMessages()
        var now: Int64 = 0

        init(isBridge: Bool = true) { own.isBridge = isBridge }

        func send(_ payload: String = "toggle", to topic: String = "t", times: Int = 1) {
            for _ in 0..<times { withBytes(topic, payload) { own.add(topic: $0, payload: $1, now: now) } }
        }

        /// - Returns: how many the rules get.
        func receive(
            _ payload: String = "toggle", from topic: String = "t", times: Int = 1, isDuplicate: Bool = false
        ) -> Int {
            (0..<times).count { _ in
                !withBytes(topic, payload) {
                    own.remove(topic: $0, payload: $1, identifier: 1, isDuplicate: isDuplicate, now: now) { [0] }
                }
            }
        }

        /// - Returns: how many the rules get late; nil without a ping.
        func check() -> Int? { own.beginCheck(now: now) ? own.endCheck().count : nil }

        private func withBytes<Value>(
            _ topic: String, _ payload: String, _ body: (UnsafeRawBufferPointer, UnsafeRawBufferPointer) -> Value
        ) -> Value {
            Array(topic.utf8).withUnsafeBytes { topic in Array(payload.utf8).withUnsafeBytes { body(topic, $0) } }
        }
    }

    @Test(arguments: [false, true])
    func `each echo is skipped, and no further equal message`(isBridge: Bool) {
        let bridge = Bridge(isBridge: isBridge)
        bridge.send(times: 10)
        #expect(bridge.receive(times: 13) == 3)
        #expect(bridge.check() == nil)
    }

    @Test func `a broker that returns nothing is trusted, also on other topics and after a reconnect`() {
        let bridge = Bridge()
        bridge.send()
        #expect(bridge.check() == 0)
        bridge.own.interrupt(now: 0)
        for topic in ["t", "other"] {
            bridge.send(to: topic)
            #expect(bridge.receive(from: topic) == 1)
        }
    }

    @Test func `equal messages that were taken for echoes are delivered when others do not return`() {
        let bridge = Bridge()
        bridge.send(times: 10)
        #expect(bridge.receive(times: 3) == 0)
        #expect(bridge.check() == 3)
    }

    @Test func `a message that does not return releases the equal messages of other topics too`() {
        let bridge = Bridge()
        bridge.send(to: "other")
        #expect(bridge.receive(from: "other") == 0)
        bridge.send()
        #expect(bridge.check() == 1)
    }

    @Test(arguments: [(["t"], 20, 5), (["t"], 1, 16), (["a", "b", "c", "d", "e"], 20, 5)])
    func `echoes are skipped again after late ones`(lateTopics: [String], payloads: Int, duplicates: Int) {
        let bridge = Bridge()
        for topic in lateTopics { bridge.send(to: topic) }
        #expect(bridge.check() == 0)
        let received = (0..<20).map { number in
            bridge.send("\(number % payloads)")
            return bridge.receive("\(number % payloads)")
        }
        #expect(received == (0..<20).map { $0 < duplicates ? 1 : 0 })
    }

    @Test(arguments: [10, 1000] as [Int64])
    func `coincidences on a silent topic hide no message, and cause no ping`(interval: Int64) {
        let bridge = Bridge()
        bridge.send()
        #expect(bridge.check() == 0)
        for number in 1...100 {
            bridge.now += interval
            bridge.send("\(number)")
            if number % 5 != 0 { #expect(bridge.receive("\(number)") == 1) }
            #expect(bridge.check() == nil)
        }
    }

    @Test func `a busy connection is judged by time`() {
        let bridge = Bridge()
        bridge.send(times: 2)
        let isChecking = bridge.own.beginCheck(now: 0)
        bridge.own.cancelCheck()
        #expect(isChecking && bridge.receive() == 0)
        let late = [bridge.own.endCheck(), bridge.own.age(now: 29_999), bridge.own.age(now: 30_000)]
        #expect(late.map(\.count) == [0, 0, 1])
    }

    @Test(arguments: [false, true])
    func `messages that were lost with a connection prove nothing, and hide no later ones`(isBridge: Bool) {
        let bridge = Bridge(isBridge: isBridge)
        bridge.send(times: 3)
        bridge.own.interrupt(now: 0)
        bridge.send(times: 3)
        #expect(bridge.receive(times: 3) == 0)
        bridge.now = 2000
        #expect([bridge.check(), bridge.check()] == [0, nil])
        bridge.send()
        #expect(bridge.receive(times: 2) == 1)
    }

    @Test func `an echo that is delivered again is skipped again`() {
        let bridge = Bridge()
        bridge.send()
        #expect([false, true, false, true].map { bridge.receive(isDuplicate: $0) } == [0, 0, 1, 1])
    }

    @Test func `returned messages outweigh a topic that an access rule denies`() {
        let bridge = Bridge()
        bridge.send(to: "denied")
        #expect(bridge.check() == 0)
        let duplicates = (1...20).map { number in
            bridge.send("\(number)")
            return bridge.receive("\(number)")
        }
        #expect(duplicates.reduce(0, +) == 4)
    }
}
