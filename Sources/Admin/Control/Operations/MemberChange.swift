import Membership

/// A join or a leave that is under way.
package struct MemberChange: ControlMessage {
    package var node: String
    /// `joining` or `leaving`.
    package var intent: String
    /// What it waits for.
    package var progress: String

    static func all(_ plan: MembershipPlan) -> [MemberChange] {
        let facts = plan.facts
        return facts.state.members.values.sorted { $0.name < $1.name }.compactMap { member in
            let isLeaving = facts.state.departures[member.id] != nil
            guard isLeaving || facts.alive.contains(member.id), let progress = plan.progress(of: member).text else {
                return nil
            }
            return MemberChange(node: member.name, intent: isLeaving ? "leaving" : "joining", progress: progress)
        }
    }

    package var text: String { "\(node) is \(intent): \(progress)" }
}
