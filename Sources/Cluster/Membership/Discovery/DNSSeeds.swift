import CResolver
import Glibc
package import Mesh

/// Why discovery has nobody to ask.
package struct DiscoveryFailure: Error, Sendable, CustomStringConvertible {
    package let description: String
    /// The name server has answered that there are none, as for pods that are not ready yet.
    let hasNoRecords: Bool

    package init(_ description: String, hasNoRecords: Bool = false) {
        self.description = description
        self.hasNoRecords = hasNoRecords
    }
}

/// The nodes that a name in the DNS stands for. [EMQX: cluster.dns]
package struct DNSSeeds: Sendable {
    package enum RecordType: String, Sendable {
        case a, aaaa, srv

        var number: Int32 {
            switch self {
            case .a: sluice_dns_a
            case .aaaa: sluice_dns_aaaa
            case .srv: sluice_dns_srv
            }
        }
    }

    private static let mostRecords = 256

    private let name: String
    private let type: RecordType
    /// Nil: whom the system asks.
    private let server: MeshAddress?
    private let ports: [Int]

    /// - Parameters:
    ///   - server: a numeric IPv4 address.
    ///   - ports: at which nodes are looked for whose records say none.
    package init(name: String, type: RecordType, server: MeshAddress?, ports: [Int]) {
        self.name = name
        self.type = type
        self.server = server
        self.ports = ports
    }

    /// `host:port` for each of them, looked up now. Blocks for some seconds at most.
    package func addresses() throws(DiscoveryFailure) -> [String] {
        guard type == .srv else {
            let hosts = try hosts(name, type)
            return ports.flatMap { port in hosts.map { MeshAddress(host: $0, port: port).description } }
        }
        var found: [String] = []
        for record in try lookUp(name, .srv).sorted(by: { $0.priority < $1.priority }) {
            // Names that only this server knows mean nothing to the rest of the system.
            let hosts = server == nil ? [record.host] : try hosts(record.host, .a)
            found += hosts.map { MeshAddress(host: $0, port: record.port).description }
        }
        return found
    }

    private func hosts(_ name: String, _ type: RecordType) throws(DiscoveryFailure) -> [String] {
        server == nil ? try systemHosts(name, type == .a ? AF_INET : AF_INET6) : try lookUp(name, type).map(\.host)
    }

    private struct Record {
        var host: String
        var port: Int
        var priority: Int
    }

    private func lookUp(_ name: String, _ type: RecordType) throws(DiscoveryFailure) -> [Record] {
        var records = [sluice_dns_record](repeating: sluice_dns_record(), count: Self.mostRecords)
        let count = sluice_dns_lookup(
            name, type.number, server?.host, UInt16(clamping: server?.port ?? 0), &records, Int32(records.count))
        guard count > 0 else {
            let reason = count == 0 ? "the answer has none" : String(cString: hstrerror(-count))
            throw DiscoveryFailure(
                "no \(type.rawValue.uppercased()) records of \(name): \(reason)",
                hasNoRecords: [0, HOST_NOT_FOUND, NO_DATA].contains(-count))
        }
        return records.prefix(Int(count)).map { record in
            Record(
                host: withUnsafeBytes(of: record.host) { String(decoding: $0.prefix { $0 != 0 }, as: UTF8.self) },
                port: Int(record.port), priority: Int(record.priority))
        }
    }

    /// With `/etc/hosts` and whatever else the system looks at.
    private func systemHosts(_ name: String, _ family: Int32) throws(DiscoveryFailure) -> [String] {
        var hints = addrinfo()
        hints.ai_family = family
        hints.ai_socktype = Int32(SOCK_STREAM.rawValue)
        var list: UnsafeMutablePointer<addrinfo>?
        let status = getaddrinfo(name, nil, &hints, &list)
        guard status == 0 else {
            throw DiscoveryFailure(
                "\(name): \(String(cString: gai_strerror(status)))", hasNoRecords: status == EAI_NONAME)
        }
        defer { freeaddrinfo(list) }
        var found: [String] = []
        var next = list
        while let entry = next {
            var host = [CChar](repeating: 0, count: Int(NI_MAXHOST))
            if getnameinfo(
                entry.pointee.ai_addr, entry.pointee.ai_addrlen, &host, socklen_t(host.count), nil, 0, NI_NUMERICHOST)
                == 0
            {
                found.append(String(decoding: host.prefix { $0 != 0 }.map { UInt8(bitPattern: $0) }, as: UTF8.self))
            }
            next = entry.pointee.ai_next
        }
        return found
    }
}
