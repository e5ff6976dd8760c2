import Buffers

/// One entry of a Raft log.
package struct RaftEntry: Sendable {
    /// libraft's numbers, which are stored and sent.
    enum Kind: UInt8, Sendable { case commands = 1, barrier, members }

    var term: UInt64
    var kind: Kind
    /// A multiple of 8 bytes. A received entry shares the memory of its message.
    var data: ArraySlice<UInt8>

    /// An entry without effect, whose commit commits all earlier ones.
    static func barrier(term: UInt64) -> RaftEntry {
        RaftEntry(term: term, kind: .barrier, data: ArraySlice(repeating: 0, count: 8))
    }
}

extension RaftEntry {
    init(term: UInt64, members: [ConsensusMember]) {
        self.init(term: term, kind: .members, data: Membership.encode(members)[...])
    }

    /// - Returns: nil if the fields, which come from a file or another node, are not an entry.
    init?(term: UInt64, kind: UInt8, data: ArraySlice<UInt8>) {
        guard term > 0, let kind = Kind(rawValue: kind), data.count % 8 == 0 else { return nil }
        self.init(term: term, kind: kind, data: data)
        if kind == .members, members == nil { return nil }
    }

    var members: [ConsensusMember]? { kind == .members ? data.withUnsafeBytes(Membership.decode) : nil }
}

/// A group's members, and the index of the entry that named them.
struct Membership: Sendable, Equatable {
    var index: UInt64 = 0
    var members: [ConsensusMember] = []

    /// libraft's encoding: u8 1 · u64 count · for each: u64 id · name · 0 · u8 role; zeros up to a multiple of 8.
    static func encode(_ members: [ConsensusMember]) -> [UInt8] {
        OutputBuffer.encode { buffer in
            buffer.append(1)
            buffer.append(littleEndian: UInt64(members.count))
            for member in members {
                buffer.append(littleEndian: member.id)
                buffer.append(member.name)
                buffer.append(0)
                buffer.append(member.role.rawValue)
            }
            while buffer.count % 8 != 0 { buffer.append(0) }
        }
    }

    /// libraft's own decoder checks no bounds, so it gets only bytes that have passed this one.
    static func decode(_ bytes: Bytes) -> [ConsensusMember]? {
        var input = StoredReader(bytes)
        guard input.byte() == 1 else { return nil }
        let count = input.integer(UInt64.self)
        guard count <= 1024 else { return nil }
        var members: [ConsensusMember] = []
        for _ in 0..<count {
            let id = input.integer(UInt64.self)
            let name = String(decoding: input.take(input.rest.firstIndex(of: 0) ?? -1), as: UTF8.self)
            guard id != 0, input.byte() == 0, let role = ConsensusMember.Role(rawValue: input.byte()),
                !members.contains(where: { $0.id == id || $0.name == name })
            else { return nil }
            members.append(ConsensusMember(id: id, name: name, role: role))
        }
        return input.hasFailed ? nil : members
    }
}

/// The term and the vote that a member must not forget.
package struct Ballot: Sendable, Equatable {
    package var term: UInt64
    /// 0 for none.
    package var vote: UInt64

    package init(term: UInt64 = 0, vote: UInt64 = 0) { (self.term, self.vote) = (term, vote) }
}

/// The last entry that a snapshot contains, and the members as of it.
package struct SnapshotPosition: Sendable, Equatable {
    package var index: UInt64 = 0
    var term: UInt64 = 0
    var membership = Membership()
}
