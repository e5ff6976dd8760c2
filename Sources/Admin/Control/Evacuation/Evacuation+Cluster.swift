import Broker
import Buffers
package import Membership

/// Evacuations that are part of something larger.
extension Evacuation {
    /// How long a node that leaves gives its clients.
    private static let leaveSeconds = 30

    /// Sends all clients away for good, as fast as it takes to be done in time. Blocks for at most half a minute.
    /// - Returns: how many are left, and the reason if none was moved.
    func empty() -> (clients: Int, reason: String?) {
        let before = status
        guard before.clients > 0, ![.drained, .emptyingSinks].contains(before.phase) else {
            return (before.clients, nil)
        }
        var order = EvacuationOrder()
        order.isPermanent = true
        if let current = before.order, current.keeps == nil {
            // A drain goes on as it was told to, as far as there is time for it.
            order = current
            order.grace = 0
        }
        order.rate = max(order.rate, before.clients * 3 / Self.leaveSeconds)
        do throws(ControlError) { try begin(order) } catch { return (before.clients, "no other node accepts them") }
        // Sinks go on where the node does. Somebody else may have it leave, or take clients again, meanwhile.
        node.runtime.wait(until: now + Int64(Self.leaveSeconds) * 1000, every: 50) {
            [.none, .drained, .emptyingSinks].contains(status.phase)
        }
        return (status.clients, nil)
    }

    /// Refuses new clients and disconnects the others, also if no node accepts them. After its removal, the node could not
    /// report the end of a connection, and the cluster would report `node_down`. [ADR-0067]
    func disconnectClients() {
        let redirection = node.redirection ?? Redirection(to: nil)
        node.redirection = redirection
        node.redirectClients(atMost: .max, redirection)
    }

    package struct Rebalance: Sendable {
        package var plan: RebalancePlan
        package var clients: [String: UInt64]
        /// Donors that did not agree, and why.
        package var failures: [String: String] = [:]
    }

    /// Has nodes with too many clients give some to the others. Blocks while all nodes are asked.
    /// - Parameters:
    ///   - threshold: times the average that a node may have.
    ///   - rate: clients a second, of each donor.
    func rebalance(threshold: Double, rate: Int, isDryRun: Bool) throws(ControlError) -> Rebalance {
        guard let cluster else { throw .noCluster }
        var clients: [String: UInt64] = [:]
        for node in cluster.status().nodes where node.isAlive {
            guard let load = node.load else { continue }
            guard load.availability != .rebalancing else {
                throw ControlError(
                    .conflict,
                    "\(node.member.name) is already moving clients to other nodes\nNext: sluice ctl cluster status")
            }
            if load.availability == .available { clients[node.member.name] = load.clients }
        }
        var result = Rebalance(plan: RebalancePlan(clients, threshold: threshold), clients: clients)
        guard !isDryRun, !result.plan.recipients.isEmpty else { return result }
        for donor in result.plan.donors {
            let request = SheddingRequest(
                keeps: donor.goal, rate: UInt32(clamping: rate), targets: result.plan.recipients)
            if donor.name == cluster.options.name {
                result.failures[donor.name] = shed(request)
            } else {
                do throws(MetaFailure) { try cluster.clients.shed(request, on: donor.name) } catch {
                    result.failures[donor.name] = error.description
                }
            }
        }
        return result
    }
}
