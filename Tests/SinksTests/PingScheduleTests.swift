import MQTTClient
import Testing

@Suite struct PingScheduleTests {
    private static let second = 1_000_000_000

    @Test(arguments: [(160, true, 53), (160, false, 279), (60, true, 50), (10, true, 17), (1800, true, 600)])
    func `a frozen broker is noticed within an interval and a timeout`(
        keepAlive: Int, reliesOnPings: Bool, seconds: Int
    ) throws {
        let pings = try #require(PingSchedule(keepAlive: keepAlive * Self.second, reliesOnPings: reliesOnPings))
        #expect((pings.interval + pings.timeout) / Self.second == seconds)
    }

    @Test func `a keep alive of 0 turns pings off [MQTT-3.1.2-20]`() {
        #expect(PingSchedule(keepAlive: 0, reliesOnPings: true) == nil)
    }
}
