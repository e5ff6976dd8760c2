import Mesh

/// What a node has to do, and whether it takes more.
package struct NodeLoad: Sendable, Equatable {
    /// Connected.
    package var clients: UInt64
    /// With those of clients that are away.
    package var sessions: UInt64
    package var availability: Availability
    /// Where clients find it: `host:port` by the kind of listener, such as `tcp`.
    package var addresses: [String: String]

    package enum Availability: UInt8, Sendable {
        case available = 0
        /// Its clients are being moved to other nodes; new ones are sent there too.
        case draining = 1
        /// It has none any more and takes none.
        case drained = 2
        /// It gives some of its clients to other nodes.
        case rebalancing = 3
        /// Its state lets it accept no clients.
        case unavailable = 4
    }

    package init(clients: UInt64, sessions: UInt64, availability: Availability, addresses: [String: String]) {
        self.clients = clients
        self.sessions = sessions
        self.availability = availability
        self.addresses = addresses
    }

    func write(to writer: inout MetaWriter) {
        writer.number(clients)
        writer.number(sessions)
        writer.byte(availability.rawValue)
        writer.list(addresses.sorted { $0.key < $1.key }) { writer, address in
            writer.text(address.key)
            writer.text(address.value)
        }
    }

    /// - Returns: nil for one that a later version describes in other words.
    static func read(_ reader: inout MetaReader) throws(MetaFormatError) -> NodeLoad? {
        let (clients, sessions, availability) = (try reader.number(), try reader.number(), try reader.byte())
        let addresses = try reader.list(limit: 16) { reader throws(MetaFormatError) in
            (try reader.text(limit: 64), try reader.text(limit: 1024))
        }
        return Availability(rawValue: availability).map {
            NodeLoad(
                clients: clients, sessions: sessions, availability: $0,
                addresses: Dictionary(addresses) { first, _ in first })
        }
    }
}

/// Asks a node to give clients to others until it has so many.
package struct SheddingRequest: Sendable, Equatable {
    /// Clients that it keeps.
    package var keeps: UInt64
    /// Clients a second.
    package var rate: UInt32
    /// Who takes them.
    package var targets: [String]

    package init(keeps: UInt64, rate: UInt32, targets: [String]) {
        self.keeps = keeps
        self.rate = rate
        self.targets = targets
    }

    var encoded: [UInt8] {
        var writer = MetaWriter()
        writer.number(keeps)
        writer.number32(rate)
        writer.list(targets) { $0.text($1) }
        return writer.bytes
    }

    init(decoding bytes: [UInt8]) throws(MetaFormatError) {
        var reader = MetaReader(bytes)
        keeps = try reader.number()
        rate = try reader.number32()
        targets = try reader.list(limit: MetaLimits.members) { reader throws(MetaFormatError) in
            try reader.text(limit: 256)
        }
    }
}
