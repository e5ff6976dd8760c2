package import Buffers
import Mesh

/// The network and the kernels' TCP between simulated hosts, for the real mesh. Delays come from one seed. [ADR-0035]
///
/// Like TCP it never loses, reorders or damages part of a stream: a fault delays the data or ends the connection. It calls no code of
/// a node; ``SimulatedSockets/poll()`` does. Not thread-safe.
package final class SimulatedTCP {
    /// One way, in milliseconds; drawn for each write.
    package var delay = 1...3
    /// Milliseconds that are added to each delay.
    package var extraDelay = 0
    /// Of each direction of each connection.
    package var bytesPerMillisecond = 100_000
    /// Milliseconds since the start.
    package private(set) var now: Int64 = 0

    private var random: SplitMix64
    private var hosts: [String: SimulatedHost] = [:]
    /// The sockets with packets on their way, so that an idle network costs nothing.
    private var senders: [SimulatedSocket] = []

    package init(seed: UInt64) { random = SplitMix64(seed: seed) }

    /// Starts a process, and the host if it was off. The host's previous process is killed.
    package func makeProcess(host name: String, runtime: any Runtime) -> SimulatedSockets {
        let host = host(named: name)
        host.process?.kill()
        host.isOn = true
        let process = SimulatedSockets(host: host, network: self, runtime: runtime)
        host.process = process
        return process
    }

    /// Moves the clock, and delivers the packets that are due to their sockets' buffers.
    package func advance(to time: Int64) {
        precondition(time >= now, "The clock does not go back.")
        let budget = Int(time - now) * bytesPerMillisecond
        now = time
        guard !senders.isEmpty else { return }
        for socket in exchange(&senders, with: []) where socket.transmit(budget: budget) { senders.append(socket) }
    }

    // MARK: Faults

    /// Drops all packets between two hosts. Neither is told.
    package func cut(_ one: String, _ other: String) {
        cut(from: one, to: other)
        cut(from: other, to: one)
    }

    /// Drops the packets in one direction. In the other, data flows until a congestion window is unacknowledged.
    package func cut(from sender: String, to receiver: String) { host(named: sender).unreachable.insert(receiver) }

    package func heal(_ one: String, _ other: String) {
        host(named: one).unreachable.remove(other)
        host(named: other).unreachable.remove(one)
    }

    package func healAll() { for host in hosts.values { host.unreachable = [] } }

    /// Drops new connections to the host, like a firewall. Established and outgoing ones work.
    package func setInboundClosed(_ name: String, _ isClosed: Bool) { host(named: name).isInboundClosed = isClosed }

    /// Resets the connections between two hosts at both ends.
    package func reset(_ one: String, _ other: String) {
        host(named: one).process?.resetConnections(to: other)
        host(named: other).process?.resetConnections(to: one)
    }

    package func isReachable(from sender: String, to receiver: String) -> Bool {
        host(named: sender).reaches(host(named: receiver))
    }

    // MARK: For sockets

    func host(named name: String) -> SimulatedHost {
        if let host = hosts[name] { return host }
        let host = SimulatedHost(name)
        hosts[name] = host
        return host
    }

    func drawArrivalTime() -> Int64 {
        now + Int64(delay.lowerBound + Int(random.next() % UInt64(delay.count)) + extraDelay)
    }

    func startTransmitting(_ socket: SimulatedSocket) { senders.append(socket) }
}

/// A machine, which outlives its processes.
final class SimulatedHost {
    let name: String
    /// The running process.
    var process: SimulatedSockets?
    /// A host that has never had a process is on, and refuses connections.
    var isOn = true
    var isInboundClosed = false
    /// The hosts that its packets do not reach.
    var unreachable: Set<String> = []

    init(_ name: String) { self.name = name }

    func reaches(_ other: SimulatedHost) -> Bool {
        isOn && other.isOn && (unreachable.isEmpty || !unreachable.contains(other.name))
    }
}
