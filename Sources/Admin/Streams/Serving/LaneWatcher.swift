import Buffers

/// Asks the members how far they have written a stream. A member that hangs does not delay the others' answers.
///
/// `@unchecked Sendable`: the variables are under `monitor`.
final class LaneWatcher: @unchecked Sendable {
    struct Answer {
        let status: LaneStatus
        /// By this node's clock: the member's rows before this time have been written.
        let completeUntil: Int64
    }

    /// Milliseconds for which a poll waits for the answers, and for which the first one does.
    private static let wait: Int64 = 10
    private static let firstWait: Int64 = 2500

    private let stream: String
    private let source: any StreamSource
    private let monitor = Monitor()
    private var answers: [String: Answer] = [:]
    private var asked: Set<String> = []
    private var isFirst = true

    init(_ stream: String, source: any StreamSource) {
        self.stream = stream
        self.source = source
    }

    /// - Returns: by member, its latest answer, unless a request has failed since.
    func poll() -> [String: Answer] {
        let members = source.members
        let idle = monitor.withLock { members.filter { asked.insert($0).inserted } }
        let now = source.now
        for node in idle {
            source.status(of: stream, on: node) { [self] status in
                monitor.withLock {
                    answers[node] = status.map { Answer(status: $0, completeUntil: now - ($0.time - $0.completeUntil)) }
                    asked.remove(node)
                    monitor.wakeAll()
                }
            }
        }
        return monitor.withLock {
            let deadline = MonotonicClock.milliseconds + (exchange(&isFirst, with: false) ? Self.firstWait : Self.wait)
            while !asked.isDisjoint(with: idle), case let left = deadline - MonotonicClock.milliseconds, left > 0 {
                monitor.wait(milliseconds: left)
            }
            return answers.filter { members.contains($0.key) }
        }
    }
}
