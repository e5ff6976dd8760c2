import Buffers
package import Storage

/// A store that its owner may take away while other threads use it.
///
/// `@unchecked Sendable`: all is touched under `lock`.
package final class StoreHandle: @unchecked Sendable {
    private let lock = Monitor()
    private var store: DurableStore?
    private var users = 0

    func open(_ store: DurableStore) { lock.withLock { self.store = store } }

    /// Waits for those who use the store.
    func close() {
        lock.withLock {
            store = nil
            while users > 0 { lock.wait() }
        }
    }

    /// - Returns: nil while there is no store.
    @discardableResult
    package func withStore<Result>(_ body: (DurableStore) -> Result) -> Result? {
        let current = lock.withLock {
            if store != nil { users += 1 }
            return store
        }
        guard let current else { return nil }
        defer {
            lock.withLock {
                users -= 1
                lock.wakeAll()
            }
        }
        return body(current)
    }

    /// Reads nothing from disk. Zero while there is no store.
    func size(ofQueues ids: some Collection<UInt64>) -> (rows: Int, bytes: Int) {
        guard !ids.isEmpty else { return (0, 0) }
        let sum = withStore { store in
            ids.compactMap { store.queue($0) }.map(store.size).reduce((0, 0)) { ($0.0 + $1.messages, $0.1 + $1.bytes) }
        }
        return sum ?? (0, 0)
    }
}

extension [UInt8] {
    /// `withUnsafeBytes` with a typed error.
    func withBytes<R>(_ body: (Bytes) throws(StorageError) -> R) throws(StorageError) -> R {
        try withUnsafeBytes { bytes in Result { () throws(StorageError) in try body(bytes) } }.get()
    }
}
