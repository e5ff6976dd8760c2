import Buffers
import Logging
import Mesh
import Synchronization

/// Gives this node's facts to the others, and collects theirs. Thread-safe, and never blocks.
///
///     request:   the names of the members to which the asker has no link
///     response:  a list of (age in milliseconds (4) · facts): the answering node's, and those of the named nodes that it reaches
final class FactExchange: Sendable {
    struct Entry {
        let facts: NodeFacts
        let encoded: [UInt8]
        /// On this node's monotonic clock.
        let measuredAt: Int64
        var isRelayed = false
    }

    private struct State {
        /// By name, with this node.
        var entries: [String: Entry] = [:]
        /// The peers whose response is outstanding.
        var asked: Set<NodeName> = []
    }

    /// Milliseconds. Relayed facts have waited for one measurement and two polls.
    private static let maxAge: Int64 = 4000
    private static let timeout = 2000

    private let context: ClusterContext
    private let state = Mutex(State())

    init(_ context: ClusterContext) { self.context = context }

    func start() {
        context.mesh.handle(.facts) { [weak self] _, body, reply in
            guard let self else { return reply(.failure(.refused("stopping"))) }
            var reader = MetaReader(body)
            do throws(MetaFormatError) { reply(.success(response(relaying: try reader.names()))) } catch {
                reply(.failure(.refused(error.description)))
            }
        }
    }

    func publish(_ facts: NodeFacts, now: Int64) {
        let entry = Entry(facts: facts, encoded: facts.encoded, measuredAt: now)
        state.withLock { $0.entries[facts.name] = entry }
    }

    /// The recent facts of the other members, sorted by name. Forgets older ones.
    /// - Parameter alive: the ids of the linked nodes, by name.
    func recent(members: [String: ClusterMember], alive: [String: UInt64], now: Int64) -> [Entry] {
        let entries = state.withLock { state in
            state.entries = state.entries.filter { now - $0.value.measuredAt <= Self.maxAge }
            return state.entries.values
        }
        return entries.filter { entry in
            guard entry.facts.name != context.name, let member = members[entry.facts.name] else { return false }
            // Other facts of an unlinked node are from before the link was lost, and the node may be dead.
            return alive[member.name] == member.id || entry.isRelayed && entry.facts.unlinked.contains(context.name)
        }.sorted { $0.facts.name < $1.facts.name }
    }

    /// Asks each linked node, unless its last response is outstanding.
    func poll(unlinked: Set<String>) {
        var request = MetaWriter()
        request.names(unlinked)
        let now = context.runtime.now
        for peer in context.mesh.peers {
            guard state.withLock({ $0.asked.insert(peer.name).inserted }) else { continue }
            context.mesh.call(peer.name, method: .facts, body: request.bytes, timeoutMilliseconds: Self.timeout) {
                [weak self] result in
                self?.received(result, from: peer.name, askedAt: now)
            }
        }
    }

    private func response(relaying wanted: Set<String>) -> [UInt8] {
        let relayed = wanted.isEmpty ? [] : context.mesh.peers.map(\.name.text).filter(wanted.contains)
        let entries = state.withLock { state in ([context.name] + relayed).compactMap { state.entries[$0] } }
        let now = context.runtime.now
        var writer = MetaWriter()
        writer.list(entries) { writer, entry in
            writer.number32(UInt32(clamping: now - entry.measuredAt))
            writer.data(entry.encoded)
        }
        return writer.bytes
    }

    private func received(_ result: Result<[UInt8], MeshError>, from peer: NodeName, askedAt: Int64) {
        let previous = state.withLock { state in
            state.asked.remove(peer)
            return state.entries[peer.text]
        }
        // Without a response the peer's facts age, and become unknown.
        guard case .success(let body) = result else { return }
        var reader = MetaReader(body)
        do throws(MetaFormatError) {
            let entries = try reader.list(limit: MetaLimits.places) { reader throws(MetaFormatError) in
                let age = Int64(try reader.number32())
                let encoded = try reader.data(limit: body.count)
                // An idle node's facts do not change.
                let known = previous.flatMap { $0.encoded == encoded ? $0.facts : nil }
                let facts = if let known { known } else { try NodeFacts(decoding: encoded) }
                return Entry(
                    facts: facts, encoded: encoded, measuredAt: askedAt - age, isRelayed: facts.name != peer.text)
            }
            store(entries)
        } catch {
            context.logger.debug(
                "Cannot read a node's facts.", metadata: ["peer.name": "\(peer)", "error": "\(error)"])
        }
    }

    private func store(_ entries: [Entry]) {
        state.withLock { state in
            for entry in entries where entry.facts.name != context.name {
                guard entry.measuredAt >= state.entries[entry.facts.name]?.measuredAt ?? .min else { continue }
                state.entries[entry.facts.name] = entry
            }
        }
    }
}
