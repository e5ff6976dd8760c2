import Synchronization

/// The counters of rules and actions at their last reset. They are subtracted from what an operator is shown; the counters
/// themselves keep rising, as Prometheus expects. Any thread.
final class MetricBaselines: Sendable {
    /// Current values, which a reset leaves.
    private static let gauges: Set = ["queuing", "queuing_bytes", "inflight", "actions.queued"]
    private static let maxEntries = 100_000

    private let entries = Mutex<[String: (instance: Int, counters: [String: Int])]>([:])

    /// - Parameter instance: changes when the object's counters start again at zero.
    func reset(_ id: String, instance: Int, to metrics: [String: Int]) {
        entries.withLock { entries in
            // Most are of deleted objects then.
            if entries.count >= Self.maxEntries { entries = [:] }
            entries[id] = (instance, metrics.filter { !Self.gauges.contains($0.key) })
        }
    }

    func sinceReset(_ id: String, instance: Int, _ metrics: [String: Int]) -> [String: Int] {
        entries.withLock { entries in
            guard let baseline = entries[id] else { return metrics }
            guard baseline.instance == instance, baseline.counters.allSatisfy({ metrics[$0] ?? 0 >= $1 }) else {
                entries[id] = nil
                return metrics
            }
            return metrics.merging(baseline.counters, uniquingKeysWith: -)
        }
    }
}
