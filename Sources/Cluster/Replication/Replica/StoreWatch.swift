import Storage
import Synchronization

/// The session store as of the log's last tick, for readers that must not wait for the log's thread. Thread-safe.
final class StoreWatch: Sendable {
    struct State {
        /// A closed store's directory stays locked for as long as its WAL is retained.
        weak var wal: SegmentLog?
        var failure: String?
    }

    private let state = Mutex(State())

    var current: State { state.withLock { $0 } }

    func publish(_ wal: SegmentLog?, failure: String?) { state.withLock { $0 = State(wal: wal, failure: failure) } }
}
