package import Buffers

/// The persistent members among which the machine chooses for a shared group's QoS 1 and 2 messages. With this list, a
/// node makes the same choice for QoS 0.
package struct GroupMembers: Equatable, Sendable {
    package struct Member: Equatable, Sendable {
        /// The holder's name.
        package let node: String
        package let clientID: String
    }

    private var members: [Member] = []
    /// The index of the member that has been connected longest.
    private var oldest = 0

    package init() {}

    init(_ sessions: [SessionState], nodes: [UInt64: NodeRecord]) {
        members = sessions.map {
            Member(node: nodes[$0.run]?.registration.name ?? "", clientID: String(decoding: $0.client, as: UTF8.self))
        }
        oldest = sessions.indices.min { sessions[$0].status.connectedAt < sessions[$1].status.connectedAt } ?? 0
    }

    package init(_ input: inout StoredReader) {
        members = input.list { Member(node: $0.text(), clientID: $0.text()) }
        oldest = Int(input.integer(UInt32.self))
    }

    package func append(to buffer: OutputBuffer) {
        buffer.append(list: members) { member in
            buffer.append(counted: member.node)
            buffer.append(counted: member.clientID)
        }
        buffer.append(littleEndian: UInt32(oldest))
    }

    package var isEmpty: Bool { members.isEmpty }

    /// As ``SubscriptionIndex/choose(_:from:)`` does.
    package func choose(_ choice: Publish.Choice, turn: UInt32) -> Member? {
        members.isEmpty ? nil : members[(choice == .sticky ? oldest : Int(turn)) % members.count]
    }
}
