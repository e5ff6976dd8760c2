import Buffers

/// Tells the queues' thread what to do next. Any thread.
///
/// `@unchecked Sendable`: all is touched under `lock`.
final class WorkSignal: @unchecked Sendable {
    struct Work {
        /// Something that leases, reports or alarms depend on has changed.
        var isChanged = false
        /// The queues whose workers want rows.
        var queues: Set<ObjectIdentifier> = []
    }

    private let lock = Monitor()
    private var work = Work()
    private var isSet = false

    func wake() { post { _ in } }
    func noteChange() { post { $0.isChanged = true } }
    func noteRequest(of queue: ObjectIdentifier) { post { $0.queues.insert(queue) } }

    private func post(_ change: (inout Work) -> Void) {
        lock.withLock {
            change(&work)
            if !exchange(&isSet, with: true) { lock.wakeAll() }
        }
    }

    var hasWork: Bool { lock.withLock { isSet } }

    func take() -> Work {
        lock.withLock {
            isSet = false
            return exchange(&work, with: Work())
        }
    }

    func wait(milliseconds: Int64) {
        lock.withLock { if !isSet, milliseconds > 0 { lock.wait(milliseconds: milliseconds) } }
    }
}
