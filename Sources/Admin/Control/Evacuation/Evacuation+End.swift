import Broker
import Buffers
import Logging
import Membership

/// The end of a node among others: what `node drain` does, in a hurry, and forgotten with the process.
extension Evacuation {
    /// Nodes that stop together learn so from each other within this time.
    private static let announcementMilliseconds: Int64 = 100
    /// Between two checks of the destinations.
    private static let checkMilliseconds: Int64 = 500
    /// The hand-over ends after this long without progress.
    private static let stallMilliseconds: Int64 = 3000
    /// Clients per second, unless time is short.
    private static let rate = 5000

    /// Refuses new clients, and redirects the connected ones to the other nodes. Blocks until all have gone,
    /// at most until the deadline or ``stop()``; not at all when no other node takes clients.
    /// - Parameter deadline: monotonic milliseconds.
    func handOver(until deadline: Int64) {
        guard cluster != nil else { return }
        let (order, number) = close()
        guard node.connectedClients > 0, now < deadline else { return }
        node.runtime.sleep(milliseconds: Self.announcementMilliseconds)
        let began = now
        let clients = node.connectedClients
        let milliseconds = max(1, Int(deadline - now))
        // It uses two thirds of the time.
        var pace = EvictionPace(rate: max(Self.rate, clients * 1500 / milliseconds))
        var found = Destinations()
        var nextCheck = began
        var standstill = Standstill(patience: Self.stallMilliseconds)
        while now < deadline, isCurrent(number) {
            let now = self.now
            let left = node.connectedClients
            guard left > 0, !standstill.lasts(left: left, now: now) else { break }
            if now >= nextCheck {
                found = destinations(of: order)
                guard found.isSomewhere else { return }
                nextCheck = now + Self.checkMilliseconds
            }
            let due = pace.due(now: now)
            node.redirectClients(atMost: due, Redirection(references: found.references, isPermanent: order.isPermanent))
            node.runtime.sleep(milliseconds: 10)
        }
        logger.notice(
            "Clients were moved to other nodes.",
            metadata: [
                "drain.clients": "\(clients)", "drain.left": "\(node.connectedClients)",
                "drain.milliseconds": "\(now - began)", "drain.targets": "\(found.names.joined(separator: ","))",
            ])
    }

}
