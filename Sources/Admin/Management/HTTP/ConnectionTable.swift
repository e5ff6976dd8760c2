import NIOCore
import Synchronization

/// A listener's open connections. At the limit the longest idle one is closed, so idle clients keep nobody out.
final class ConnectionTable: Sendable {
    private struct Entry {
        let channel: any Channel
        /// Nil while its request runs.
        var idleSince: ContinuousClock.Instant?
    }

    let limit: Int
    private let entries = Mutex<[ObjectIdentifier: Entry]>([:])

    init(limit: Int) { self.limit = limit }

    func add(_ channel: any Channel) {
        let key = ObjectIdentifier(channel)
        let evicted: (any Channel)? = entries.withLock { entries in
            entries[key] = Entry(channel: channel, idleSince: .now)
            guard entries.count > limit else { return nil }
            let oldest = entries.compactMap { key, entry in entry.idleSince.map { (key, $0) } }.min { $0.1 < $1.1 }
            return oldest.flatMap { entries.removeValue(forKey: $0.0) }?.channel
        }
        channel.closeFuture.whenComplete { _ in self.entries.withLock { $0[key] = nil } }
        evicted?.close(promise: nil)
    }

    func setBusy(_ isBusy: Bool, _ channel: any Channel) {
        entries.withLock { $0[ObjectIdentifier(channel)]?.idleSince = isBusy ? nil : .now }
    }

    func closeAll() {
        for entry in entries.withLock({ Array($0.values) }) { entry.channel.close(promise: nil) }
    }
}
