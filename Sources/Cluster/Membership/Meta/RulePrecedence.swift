import Buffers
import Mesh
import Synchronization

/// Lets a change of the rules go first that keeps losing against others.
///
/// A change is checked against one generation and refused on top of another, so one that takes longer to check than others take to commit
/// would never get in. It has all nodes hold theirs back for a moment. That is a courtesy: what is committed does not depend on it, and a
/// node that has not heard, or does not know of it, only costs another try. Thread-safe.
///
///     the change's number (8) · milliseconds (2)
package final class RulePrecedence: Sendable {
    /// Milliseconds that one claim holds at most: its node may die.
    private static let longestClaim: UInt16 = 5000
    /// Further ones are passed over.
    private static let mostClaims = 1024

    /// By the number of a change: when its claim ends, in monotonic milliseconds.
    private let claims = Mutex<[UInt64: Int64]>([:])
    private let links = Mutex<(any MeshLinks)?>(nil)
    private let runtime: any Runtime

    init(runtime: any Runtime) { self.runtime = runtime }

    /// Tells other nodes, and listens to them, from now on. Once.
    func attach(_ links: any MeshLinks) {
        self.links.withLock { $0 = links }
        links.handle(.rulePrecedence) { [weak self] _, body, reply in
            var reader = MetaReader(body)
            guard let change = try? reader.number(), let time = try? reader.raw(2) else {
                return reply(.failure(.refused("the claim is malformed")))
            }
            self?.note(change, UInt16(time[0]) | UInt16(time[1]) << 8)
            reply(.success([]))
        }
    }

    /// Has other changes wait so long at most, on all nodes; returns at once.
    /// - Parameter change: a random number, the same for all tries.
    package func claim(_ change: UInt64, for time: Duration) {
        let milliseconds = UInt16(min(Double(Self.longestClaim), max(0, time / .milliseconds(1))))
        note(change, milliseconds)
        guard let links = links.withLock({ $0 }) else { return }
        var body = MetaWriter()
        body.number(change)
        body.raw([UInt8(milliseconds & 0xFF), UInt8(milliseconds >> 8)])
        for peer in links.peers {
            links.call(peer.name, method: .rulePrecedence, body: body.bytes, timeoutMilliseconds: 1000) { _ in }
        }
    }

    /// Nobody need wait for that one any more.
    package func release(_ change: UInt64) { claim(change, for: .zero) }

    /// Whether a change has a claim that has not ended.
    package var isClaimed: Bool {
        let now = runtime.now
        return claims.withLock { $0.values.contains { $0 > now } }
    }

    /// Blocks while somebody has a claim, for as long as one may last.
    package func giveWay() {
        runtime.wait(until: runtime.now + Int64(Self.longestClaim), every: 5) { !isClaimed }
    }

    private func note(_ change: UInt64, _ milliseconds: UInt16) {
        let now = runtime.now
        claims.withLock { claims in
            claims = claims.filter { $0.value > now && $0.key != change }
            if claims.count < Self.mostClaims { claims[change] = now + Int64(min(milliseconds, Self.longestClaim)) }
        }
    }
}
