import Buffers
import Consensus
import Membership

/// The end of an ``Announcement``.
///
///     leader's id (8; 0 without a group) · list of members: id (8) · name · role (1) · has a current store (1) · applied (8)
extension SessionGroupFacts {
    func append(to buffer: OutputBuffer) {
        guard case .led(let group, _, let applied) = self else { return buffer.append(littleEndian: UInt64(0)) }
        buffer.append(littleEndian: group.leaderID)
        buffer.append(list: group.members) { member in
            buffer.append(littleEndian: member.id)
            buffer.append(counted: member.name)
            buffer.append(member.role.rawValue)
            buffer.append(flag: applied[member.id] != nil)
            buffer.append(littleEndian: applied[member.id] ?? 0)
        }
    }

    init(_ input: inout StoredReader, sequence: UInt64) {
        let leaderID = input.integer(UInt64.self)
        guard leaderID != 0 else {
            self = .leaderless
            return
        }
        var applied: [UInt64: UInt64] = [:]
        let members = input.list { input in
            let member = ConsensusMember(
                id: input.integer(), name: input.text(), role: ConsensusMember.Role(rawValue: input.byte()) ?? .spare)
            let (isCurrent, position) = (input.flag(), input.integer(UInt64.self))
            if isCurrent { applied[member.id] = position }
            return member
        }
        self = .led(GroupMembership(members: members, leaderID: leaderID), sequence: sequence, applied: applied)
    }
}
