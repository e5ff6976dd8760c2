import Consensus
import Mesh

@testable import Membership

/// A cluster on paper: requests are reviewed, and the plan's steps are carried out on a model of both Raft groups.
struct PaperCluster {
    private static let sequence: UInt64 = 100

    private(set) var state = MetaState()
    private(set) var groups: [MembershipGroup: GroupMembership] = [:]
    var ids: [String: UInt64] = [:]
    var down: Set<String> = []
    /// Their stores are current, but have not reached the leader's.
    var slow: Set<String> = []
    /// They have no current store.
    var copying: Set<String> = []
    var requests: [MembershipRequest] = []
    var output: [String] = []
    private var lastID: UInt64 = 0

    init(founder: String) {
        _ = state.apply(.found(clusterID: 7, name: "c"))
        state.featureLevel = ClusterFeatures.level
        join(founder)
        let group = GroupMembership(members: [ConsensusMember(id: 1, name: founder, role: .voter)], leaderID: 1)
        groups = [.meta: group, .sessions: group]
    }

    mutating func join(_ name: String, role: NodeRole = .core, level: UInt32 = ClusterFeatures.level) {
        if ids[name] == nil {
            lastID += 1
            ids[name] = lastID
        }
        requests.append(
            .join(
                .init(
                    name: name, id: ids[name] ?? 0, role: role, address: "\(name):5370", version: "1",
                    featureLevel: level, time: 1, clusterID: 0)))
    }

    mutating func leave(_ name: String, isForced: Bool = false, mayBeAlive: Bool = true) {
        let id = isForced ? 0 : ids[name] ?? 0
        requests.append(.leave(.init(name: name, id: id, isForced: isForced, mayBeAlive: mayBeAlive, time: 1)))
    }

    var alive: Set<UInt64> { Set(ids.filter { !down.contains($0.key) }.values) }

    var plan: MembershipPlan {
        let group = groups[.sessions]!
        var applied: [UInt64: UInt64] = [:]
        for member in group.members where alive.contains(member.id) && !copying.contains(member.name) {
            applied[member.id] = slow.contains(member.name) && member.id != group.leaderID ? 1 : Self.sequence
        }
        let sessions: SessionGroupFacts =
            group.leaderID == 0 ? .leaderless : .led(group, sequence: Self.sequence, applied: applied)
        return MembershipPlan(MembershipFacts(state: state, meta: groups[.meta]!, sessions: sessions, alive: alive))
    }

    /// Makes one change.
    /// - Returns: false if there is none to make.
    mutating func step(order: [MembershipGroup] = [.meta, .sessions]) -> Bool {
        elect()
        if groups[.meta]!.leaderID != 0, reviewRequests() { return true }
        for kind in order where groups[kind]!.leaderID != 0 {
            guard let step = plan.next(for: kind) else { continue }
            take(step)
            return true
        }
        return false
    }

    /// The requests that still wait time out, and their departures are withdrawn.
    mutating func expireRequests() {
        for request in exchange(&requests, with: []) {
            guard groups[.meta]!.leaderID != 0, case .wait(let obstacle) = RequestReview(request, plan) else {
                output.append("\(request.name): no leader")
                continue
            }
            refuse(request, obstacle?.description ?? "timed out")
        }
    }

    mutating func elect() {
        for kind in [MembershipGroup.meta, .sessions] {
            let voters = groups[kind]!.voters
            let living = voters.filter { alive.contains($0.id) }
            if living.count * 2 <= voters.count {
                groups[kind]!.leaderID = 0
            } else if !living.contains(where: { $0.id == groups[kind]!.leaderID }) {
                groups[kind]!.leaderID = living.first { kind == .meta || !copying.contains($0.name) }?.id ?? 0
            }
        }
    }

    private mutating func reviewRequests() -> Bool {
        for (index, request) in requests.enumerated() {
            switch RequestReview(request, plan) {
            case .wait(nil), .wait(.conflict): continue
            case .propose(let command): apply(command)
            case .record(let departure, let id): apply(.setDeparture(departure, id: id))
            case .wait(let failure?), .refuse(let failure): refuse(requests.remove(at: index), failure.description)
            case .done(let notes):
                requests.remove(at: index)
                output.append((["\(request.name): done"] + notes).joined(separator: "; "))
            }
            return true
        }
        return false
    }

    private mutating func refuse(_ request: MembershipRequest, _ reason: String) {
        if case .leave = request, let id = state.members[request.name]?.id {
            _ = state.apply(.setDeparture(nil, id: id))
        }
        output.append("\(request.name): " + reason.replacing("\nNext: ", with: " -> "))
    }

    private func name(_ id: UInt64?) -> String {
        (groups.values.flatMap(\.members).first { $0.id == id }?.name
            ?? state.members.values.first { $0.id == id }?.name)
            ?? "any"
    }

    private mutating func apply(_ command: MetaCommand) {
        switch command {
        case .putMember(let member): output.append("  list \(member.name) as \(member.role)")
        case .replaceMember(_, let member, _): output.append("  replace \(member.name) by a new \(member.role)")
        case .setDeparture(_, let id): output.append("  \(name(id)) is leaving")
        case .removeMember(_, let id, _), .finishDeparture(let id, _): output.append("  unlist \(name(id))")
        default: output.append("  \(command)")
        }
        _ = state.apply(command)
    }

    private mutating func take(_ step: MembershipStep) {
        switch step {
        case .remove(let member): apply(.finishDeparture(id: member.id, time: 1))
        case .change(let kind, .add(let id, let name)):
            output.append("  \(kind): add \(name)")
            groups[kind]!.members.append(ConsensusMember(id: id, name: name, role: .spare))
        case .change(let kind, .assign(let id, let role)):
            output.append("  \(kind): make \(name(id)) a \(role)")
            let index = groups[kind]!.members.firstIndex { $0.id == id }!
            groups[kind]!.members[index].role = role
        case .change(let kind, .remove(let id)):
            output.append("  \(kind): remove \(name(id))")
            groups[kind]!.members.removeAll { $0.id == id }
        case .change(let kind, .transfer(let id)):
            output.append("  \(kind): transfer to \(name(id))")
            groups[kind]!.leaderID = id ?? groups[kind]!.voters.first { $0.id != groups[kind]!.leaderID }?.id ?? 0
        }
    }

    mutating func show() {
        for member in state.members.values.sorted(by: { $0.name < $1.name }) {
            let parts = [MembershipGroup.meta, .sessions].compactMap { kind -> String? in
                let group = groups[kind]!
                return group.role(of: member.id).map { "\(kind) \(group.leaderID == member.id ? "leader" : "\($0)")" }
            }
            let progress = [plan.progress(of: member).text, alive.contains(member.id) ? nil : "down"].compactMap(\.self)
            output.append("  \(member.name) " + (["\(member.role)"] + parts + progress).joined(separator: ", "))
        }
    }
}
