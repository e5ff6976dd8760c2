package import Buffers

/// The connection that has set or deleted a retained message, as the ``RetainedStamp/origin`` of that change. A will may be
/// published long after its client has connected again, so its time does not tell whether it is the newer message.
///
///     hash of the client identifier, never 0 (23 bits) · time of the CONNECT in milliseconds (40) · is a will (1)
package struct RetainedWriter: Equatable, Sendable {
    private static let clientShift: UInt64 = 41
    private static let timeMask: UInt64 = (1 << 40) - 1

    package let origin: UInt64

    package init(origin: UInt64) { self.origin = origin }

    /// - Parameter connectedAt: milliseconds since 1970.
    package init(client: Bytes, connectedAt: Int64, isWill: Bool) {
        let hash = max(1, wireHash(client) >> Self.clientShift)
        origin = hash << Self.clientShift | (UInt64(bitPattern: connectedAt) & Self.timeMask) << 1 | (isWill ? 1 : 0)
    }

    package var isWill: Bool { origin & 1 != 0 }
    fileprivate var client: UInt64 { origin >> Self.clientShift }
    fileprivate var connectedAt: Int64 { Int64(origin >> 1 & Self.timeMask) }

    /// Milliseconds from the CONNECT to that time, of which the low 40 bits count.
    fileprivate func age(at time: Int64) -> Int64 { ((time &- connectedAt) << 24) >> 24 }
}

extension RetainedStamp {
    /// Milliseconds after a CONNECT in which a stalled node may still read packets of the client's previous connection. The
    /// bound limits the harm if a clock has put two connections in the wrong order.
    private static let maxOverlap: Int64 = 5000

    package var writer: RetainedWriter { RetainedWriter(origin: origin) }

    /// Whether `other` is a will or a late packet of an earlier connection of the same client.
    package func supersedes(_ other: RetainedStamp) -> Bool {
        guard writer.client != 0, writer.client == other.writer.client, other.writer.age(at: writer.connectedAt) > 0
        else { return false }
        // A CONNECT that is later than its own change was timed by a wrong clock.
        guard writer.age(at: HybridClock.wall(of: time)) >= -1 else { return false }
        return other.writer.isWill || writer.age(at: HybridClock.wall(of: other.time)) < Self.maxOverlap
    }

    /// The later change wins, unless the other one supersedes it.
    func replaces(_ other: RetainedStamp) -> Bool { supersedes(other) || self > other && !other.supersedes(self) }
}
