import Control
import Glibc
import JSONTree
import Logging
import Membership
import Migrations
import NodeConfig

/// `sluice ctl cluster recover`: works on the files of a node that does not run.
struct Recovery {
    private let configuration: BrokerConfiguration
    private let json: Bool

    init(_ configuration: BrokerConfiguration, json: Bool) {
        self.configuration = configuration
        self.json = json
    }

    /// - Parameters:
    ///   - keep: this node's name; nil shows what the log knows.
    ///   - mayBeAlive: whether a majority may be given up that answers.
    ///   - discards: whether the core may lack sessions.
    func run(_ inspects: Bool, _ keep: String?, _ mayBeAlive: Bool, discards: Bool) throws(ControlError) {
        guard inspects != (keep != nil) else {
            throw ControlError(.invalid, "usage: sluice ctl cluster recover --keep <Node> | --inspect")
        }
        let name = configuration.node.name
        guard keep == nil || keep == name else {
            throw ControlError(
                .invalid,
                "this node is \(name): recovery keeps only the core that it runs on; the others rejoin it. Next: "
                    + "sluice ctl cluster recover --keep \(name)")
        }
        guard configuration.node.role == .core else {
            throw ControlError(
                .conflict,
                "\(name) is a replicant, and only cores have the cluster's Raft log\nNext: run this on a core")
        }
        // Held until the end: the node must not run meanwhile.
        let directory: DataDirectory
        do { directory = try DataDirectory(configuration.node.dataDirectory) } catch {
            throw ControlError(.conflict, "\(error)")
        }
        defer { withExtendedLifetime(directory) {} }
        do { try RaftMigration.run(dataDirectory: configuration.node.dataDirectory) } catch {
            throw ControlError(.rejected, "\(error)")
        }
        let recovery = ClusterRecovery(
            name: name, dataDirectory: configuration.node.dataDirectory, logger: Logger(label: "sluice"))
        do throws(ClusterStorageError) {
            if !inspects {
                let epoch = try recovery.keep(discards: discards, answers: mayBeAlive ? nil : { $0.answers })
                show(
                    "\(name) is the cluster's only core now, in epoch \(epoch).\n"
                        + "Next: start it, then rejoin the other nodes with sluice ctl cluster join.\n",
                    .object(["kept": .array([.string(name)]), "epoch": .integer(Int(epoch))]))
            } else {
                let found = try recovery.inspect()
                let (cores, last) = (found.cores, found.sessionLog)
                let sessions: JSONValue =
                    last.map { .object(["term": .integer(Int($0.term)), "index": .integer(Int($0.index))]) } ?? .null
                let line = last.map { "term \($0.term), index \($0.index)" } ?? "none"
                show(
                    "\(name): term \(found.term), index \(found.index), epoch \(found.epoch); cores "
                        + "\(cores.joined(separator: ", "))\n"
                        + "Session log: \(line)\n"
                        + "Next: if several cores survive, recover the one with the highest term, then index. "
                        + "If one node is ahead in the first line and another in the session log, choose the first to keep "
                        + "the latest rules and users, or the second to keep the latest messages.\n",
                    .object([
                        "node": .string(name), "term": .integer(Int(found.term)), "index": .integer(Int(found.index)),
                        "epoch": .integer(Int(found.epoch)), "cores": .array(cores.map { .string($0) }),
                        "session_log": sessions,
                    ]))
            }
        } catch { throw ControlError(.rejected, "\(error)") }
    }

    private func show(_ text: String, _ data: JSONValue) {
        if json {
            Console.write(data.encoded(pretty: true) + "\n".utf8)
        } else {
            print(text, terminator: "")
        }
    }
}

extension ClusterAddress {
    /// Whether something listens there; asked for a second at most for each of its addresses.
    fileprivate var answers: Bool {
        var hints = addrinfo()
        hints.ai_socktype = Int32(SOCK_STREAM.rawValue)
        var found: UnsafeMutablePointer<addrinfo>?
        guard getaddrinfo(host, "\(port)", &hints, &found) == 0 else { return false }
        defer { freeaddrinfo(found) }
        return sequence(first: found, next: { $0?.pointee.ai_next }).contains { info in
            guard let info = info?.pointee else { return false }
            let descriptor = socket(info.ai_family, info.ai_socktype | Int32(SOCK_NONBLOCK.rawValue), 0)
            guard descriptor >= 0 else { return false }
            defer { close(descriptor) }
            if connect(descriptor, info.ai_addr, info.ai_addrlen) == 0 { return true }
            guard errno == EINPROGRESS else { return false }
            var ready = pollfd(fd: descriptor, events: Int16(POLLOUT), revents: 0)
            guard poll(&ready, 1, 1000) == 1 else { return false }
            var error: Int32 = 0
            var size = socklen_t(MemoryLayout<Int32>.size)
            return getsockopt(descriptor, SOL_SOCKET, SO_ERROR, &error, &size) == 0 && error == 0
        }
    }
}
