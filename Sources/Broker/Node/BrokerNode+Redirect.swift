import Buffers
import Listeners
import MQTTCodec
package import NodeConfig

extension BrokerNode {
    /// While it is set, every CONNECT is sent there, including those that were waiting. From any thread.
    package var redirection: Redirection? {
        get { services.redirector.current }
        set {
            let isNew = exchange(&services.redirector.current, with: newValue) == nil && newValue != nil
            if isNew { for shard in shards { shard.refuseWaitingConnects() } }
        }
    }

    /// Sends up to `count` connected clients elsewhere; their sessions stay for their time. Blocks; not for a shard's
    /// thread.
    /// - Returns: how many went.
    @discardableResult
    package func redirectClients(atMost count: Int, _ redirection: Redirection) -> Int {
        var left = count
        for shard in shards where left > 0 {
            let (done, gone, most) = (runtime.makeSemaphore(), Guarded(0), left)
            shard.execute { shard in
                // Ended ones are no longer in the set, so this looks at few that stay.
                let leaving = Array(shard.connections.lazy.filter { $0.state == .connected }.prefix(most))
                for connection in leaving { self.services.redirector.redirect(connection, redirection) }
                gone.withLock { $0 = leaving.count }
                done.signal()
            }
            done.wait(milliseconds: 5000)
            left -= gone.withLock { $0 }
        }
        return count - left
    }

    /// Sends one client elsewhere. Blocks; not for a shard's thread.
    /// - Returns: false when it is not connected here.
    package func redirect(_ clientID: String, _ redirection: Redirection) throws(ShardTimeout) -> Bool {
        try !collect { shard -> [Bool] in
            let session = shard.sessions.all.first { $0.clientID.utf8.elementsEqual(clientID.utf8) }
            guard let connection = session?.connection as? Connection else { return [] }
            self.services.redirector.redirect(connection, redirection)
            return [true]
        }.isEmpty
    }

    /// Why all listeners are closed.
    package enum Closure: Sendable { case drain, outsideCluster }

    /// Closes all listeners, so that the system refuses connections, until no reason is left. Connections stay. From any
    /// thread, once the node has started.
    package func setListening(_ isListening: Bool, for reason: Closure) {
        closures.withLock { reasons in
            let isChanged = isListening ? reasons.remove(reason) != nil : reasons.insert(reason).inserted
            if isChanged { acceptor?.setListening(reasons.isEmpty) }
        }
    }

    /// Clients that have had their CONNACK and are still here.
    package var connectedClients: Int {
        max(0, shards.reduce(0) { $0 + $1.counters.connected.current - $1.counters.disconnected.current })
    }

    /// Those of clients that are away are among them.
    package var sessionCount: Int { registry.count }

    /// Where clients find this node, `host:port`, for each kind of listener that says so.
    package var clientAddresses: [ListenerOptions.Kind: String] {
        var addresses: [ListenerOptions.Kind: String] = [:]
        for (context, address) in listenerContexts where addresses[context.kind] == nil {
            addresses[context.kind] = context.reference.address(listening: address, on: host)
        }
        return addresses
    }

    /// The part of the name behind the `@`.
    private var host: String { name.split(separator: "@", maxSplits: 1).last.map(String.init) ?? name }
}

extension ListenerOptions.Reference {
    /// - Parameters:
    ///   - address: where the listener listens, as the system has it.
    ///   - host: of the node's name.
    /// - Returns: nil where others could do nothing with it.
    func address(listening address: String, on host: String) -> String? {
        switch self {
        case .hidden: return nil
        case .fixed(let text): return text
        case .automatic:
            guard !address.hasPrefix("unix:"), let colon = address.lastIndex(of: ":") else { return nil }
            let (bound, port) = (String(address[..<colon]), address[colon...])
            func isLoopback(_ host: String) -> Bool {
                host.hasPrefix("127.") || ["[::1]", "::1", "localhost"].contains(host)
            }
            if ["0.0.0.0", "[::]", "::", ""].contains(bound) {
                return (host.contains(":") ? "[\(host)]" : host) + port
            }
            return isLoopback(bound) && !isLoopback(host) ? nil : bound + port
        }
    }
}
