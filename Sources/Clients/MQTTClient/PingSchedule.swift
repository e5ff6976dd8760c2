/// When a connection pings, and how long it waits for the answer. [MQTT-3.1.2-20]
package struct PingSchedule {
    private static let minInterval: Nanoseconds = 25_000_000_000

    /// Since the last write.
    package let interval: Nanoseconds
    package let timeout: Nanoseconds

    /// - Parameter reliesOnPings: only pings tell its quiet broker from a frozen one, so it pings more often than the
    ///   keep alive requires. A lower keep alive would also let the broker end slow transfers.
    /// - Returns: nil if the keep alive is 0.
    package init?(keepAlive: Nanoseconds, reliesOnPings: Bool) {
        guard keepAlive > 0 else { return nil }
        let limit = reliesOnPings ? max(Self.minInterval, keepAlive / 6) : .max
        interval = min(keepAlive / 4 * 3 - 250_000_000, limit)
        timeout = min(keepAlive, limit)
    }
}
