import Buffers
import Synchronization

/// Lets a change of the rules go first that keeps losing against others.
///
/// A change is checked against one generation and refused on top of another, so one that takes longer to check than others take to commit
/// would never get in. It has all nodes hold theirs back for a moment. That is a courtesy: what is committed does not depend on it, and a
/// node that has not heard, or does not know of it, only costs another try. Thread-safe.
package final class RulePrecedence: Sendable {
    /// Milliseconds that one claim holds at most: its node may die.
    private static let longestClaim: UInt16 = 5000

    /// Monotonic milliseconds.
    private let claimedUntil = Atomic<Int64>(0)
    private let links = Mutex<(any MeshLinks)?>(nil)

    /// Tells other nodes, and listens to them, from now on. Once.
    func attach(_ links: any MeshLinks) {
        self.links.withLock { $0 = links }
        links.handle(.rulePrecedence) { [weak self] _, body, reply in
            guard body.count >= 2 else { return reply(.failure(.refused("there is no time"))) }
            self?.note(UInt16(body[0]) << 8 | UInt16(body[1]))
            reply(.success([]))
        }
    }

    /// Has other changes wait so long at most, on all nodes, in place of any earlier claim; returns at once.
    package func claim(for time: Duration) {
        let milliseconds = UInt16(min(Double(Self.longestClaim), max(0, time / .milliseconds(1))))
        note(milliseconds)
        guard let links = links.withLock({ $0 }) else { return }
        let body = [UInt8(milliseconds >> 8), UInt8(milliseconds & 0xFF)]
        for peer in links.peers {
            links.call(peer.name, method: .rulePrecedence, body: body, timeoutMilliseconds: 1000) { _ in }
        }
    }

    /// Lets them go on.
    package func release() { claim(for: .zero) }

    /// Blocks while somebody has a claim, for as long as one may last.
    package func giveWay() {
        let deadline = MonotonicClock.milliseconds + Int64(Self.longestClaim)
        while MonotonicClock.milliseconds < min(deadline, claimedUntil.load(ordering: .relaxed)) {
            ClusterNode.pause(milliseconds: 5)
        }
    }

    private func note(_ milliseconds: UInt16) {
        claimedUntil.store(
            MonotonicClock.milliseconds + Int64(min(milliseconds, Self.longestClaim)), ordering: .relaxed)
    }
}
