package import Mesh

/// What a node that wants in, or out, tells the leader.
package enum MembershipRequest: Sendable, Equatable {
    case join(Join)
    case leave(Leave)

    package struct Join: Sendable, Equatable {
        package var name: String
        /// Of its new data directory; 0 while it only asks whether it may.
        package var id: UInt64
        package var role: NodeRole
        package var address: String
        package var version: String
        package var featureLevel: UInt32
        package var time: UInt64
        /// That of the cluster it has joined by its own account; 0 for none.
        package var clusterID: UInt64
    }

    package struct Leave: Sendable, Equatable {
        package var name: String
        /// 0: whichever the name has.
        package var id: UInt64
        /// Whether somebody else removes it.
        package var isForced: Bool
        /// Whether it may be alive while somebody else removes it.
        package var mayBeAlive: Bool
        package var time: UInt64
    }

    package var name: String {
        switch self {
        case .join(let join): join.name
        case .leave(let leave): leave.name
        }
    }

    var join: Join? { if case .join(let join) = self { join } else { nil } }

    var method: MeshMethod { join == nil ? .leave : .join }

    package var encoded: [UInt8] {
        var writer = MetaWriter()
        switch self {
        case .join(let join):
            writer.byte(1)
            writer.text(join.name)
            writer.number(join.id)
            writer.byte(join.role.rawValue)
            writer.text(join.address)
            writer.text(join.version)
            writer.number32(join.featureLevel)
            writer.number(join.time)
            writer.number(join.clusterID)
        case .leave(let leave):
            writer.byte(2)
            writer.text(leave.name)
            writer.number(leave.id)
            writer.flag(leave.isForced)
            writer.flag(leave.mayBeAlive)
            writer.number(leave.time)
        }
        return writer.bytes
    }

    package init(decoding bytes: [UInt8]) throws(MetaFormatError) {
        var reader = MetaReader(bytes)
        switch try reader.byte() {
        case 1:
            let name = try reader.text(limit: 256)
            let id = try reader.number()
            guard let role = NodeRole(rawValue: try reader.byte()) else {
                throw MetaFormatError("unknown role")
            }
            self = .join(
                Join(
                    name: name, id: id, role: role, address: try reader.text(limit: 512),
                    version: try reader.text(limit: 64), featureLevel: try reader.number32(),
                    time: try reader.number(), clusterID: try reader.number()))
        case 2:
            self = .leave(
                Leave(
                    name: try reader.text(limit: 256), id: try reader.number(), isForced: try reader.flag(),
                    mayBeAlive: try reader.flag(), time: try reader.number()))
        case let other: throw MetaFormatError("unknown request \(other)")
        }
        // What a later version adds is not for this one.
    }
}
