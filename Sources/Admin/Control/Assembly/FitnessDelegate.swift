import Broker
import Membership

/// Gives the ``FitnessMonitor`` the facts of the node around it, and applies its verdicts there.
struct FitnessDelegate: FitnessMonitor.Delegate {
    let plane: ControlPlane
    let alarms: ClusterAlarms

    func read() -> BrokerReading {
        var reading = plane.node.readFacts()
        let readiness = plane.readiness
        reading.state = readiness.state.rawValue
        reading.isOpen = readiness.conditions.allSatisfy { $0.isReady || $0 == .unfit || $0 == .cutOff }
        return reading
    }

    func setHasBrokenLinks(_ hasBrokenLinks: Bool) { plane.node.setHasBrokenLinks(hasBrokenLinks) }

    func report(_ own: NodeFacts) {
        plane.node.conditions.setStalled(
            own.verdict.has(.diskStalled) && (own.verdict.has(.stale) || own.hasStalledShard))
        alarms.update(own.delays)
    }

    func apply(_ verdicts: [String: FitnessVerdict]) {
        plane.node.suspend(verdicts[plane.nodeName]?.suspended ?? [])
        alarms.update(verdicts)
    }
}
