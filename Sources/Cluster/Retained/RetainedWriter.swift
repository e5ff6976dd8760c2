package import Buffers

/// The connection that has set or deleted a retained message, as the ``RetainedStamp/origin`` of that change. A will may be
/// published long after its client has connected again, so its time does not tell whether it is the newer message.
///
///     hash of the client identifier, never 0 (23 bits) · time of the CONNECT in milliseconds (40) · is a will (1)
///
/// Version 0.3 takes it for a node's number.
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
    private var client: UInt64 { origin >> Self.clientShift }

    /// Whether `other` is the will of an earlier connection of the same client.
    package func supersedes(_ other: RetainedWriter) -> Bool {
        guard other.isWill, client != 0, client == other.client else { return false }
        // The times wrap around.
        let lead = (origin >> 1 &- other.origin >> 1) & Self.timeMask
        return lead > 0 && lead < Self.timeMask / 2
    }
}

extension RetainedStamp {
    package var writer: RetainedWriter { RetainedWriter(origin: origin) }

    /// The later change wins, except that a will loses to any change by a later connection of its client.
    func replaces(_ other: RetainedStamp) -> Bool {
        writer.supersedes(other.writer) || self > other && !other.writer.supersedes(writer)
    }
}
