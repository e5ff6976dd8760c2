import RuleEngine
import Synchronization

/// The payload formats of the active rule set, for rows that are read without their rule. Any thread.
final class ActiveCatalog: Sendable {
    private let guarded = Mutex(PayloadCatalog.empty)

    var current: PayloadCatalog {
        get { guarded.withLock { $0 } }
        set { guarded.withLock { $0 = newValue } }
    }
}
