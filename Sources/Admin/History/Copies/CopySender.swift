import Archive
import Buffers
import Glibc

/// Carries out the sends of a plan, one chunk at a time. Confined to the copier's thread.
struct CopySender {
    /// How long a node gets no chunk after it has refused one.
    private static let retryDelay = Duration.seconds(10)

    private let link: CopyLink
    private let store: ArchiveStore
    private let reader = UnfinishedReader()
    /// By node.
    private(set) var refusals: [String: (reason: String, retryAt: ContinuousClock.Instant)] = [:]
    /// The one that the last round did not complete.
    private var current: (target: String, transfer: CopyTransfer)?

    init(_ link: CopyLink, _ store: ArchiveStore) {
        self.link = link
        self.store = store
    }

    func accepts(_ node: String) -> Bool { refusals[node].map { .now >= $0.retryAt } ?? true }

    /// Unfinished files get two thirds of the time at most, so that a backlog shrinks beside them.
    /// - Parameter yields: whether to leave a link idle after each chunk of a finished file, for as long as the chunk took.
    /// - Returns: whether it has sent anything.
    mutating func send(
        _ sends: [CopyPlanner.Send], of files: [ArchiveFileName: ListedFile], for time: Duration, yields: Bool,
        timeout: () -> Duration
    ) -> Bool {
        let start = ContinuousClock.now
        var hasSent = false
        for send in sends where accepts(send.target) {
            guard let listed = files[send.entry.name] else { continue }
            let isFinished = listed.file.form == .finished
            let end = start + (isFinished ? time : time * 2 / 3)
            guard !hasSent || .now < end else { continue }
            let resumed = current.flatMap {
                $0.target == send.target && $0.transfer.listed.entry == listed.entry ? $0.transfer : nil
            }
            let transfer = resumed ?? CopyTransfer(listed, held: send.held, reader: reader)
            if isFinished { current = nil }
            var progress: CopyTransfer.Progress?
            repeat {
                let began = MonotonicClock.nanoseconds
                progress = step(transfer, to: send.target, timeout: timeout())
                hasSent = hasSent || progress != nil
                if yields, isFinished, progress == .more {
                    usleep(UInt32(min(MonotonicClock.nanoseconds - began, 1_000_000_000) / 1000))
                }
            } while progress == .more && .now < end
            if progress == .more, isFinished { current = (send.target, transfer) }
            if progress == .corrupt { store.noteDamage(of: listed) }
        }
        return hasSent
    }

    /// Nil if it has failed.
    private mutating func step(_ transfer: CopyTransfer, to target: String, timeout: Duration) -> CopyTransfer.Progress?
    {
        var isRemote = false
        do throws(ArchiveError) {
            let progress = try transfer.step { [link] chunk throws(ArchiveError) in
                isRemote = true
                return try link.send(chunk, to: target, timeout: timeout)
            }
            refusals[target] = nil
            return progress
        } catch {
            // A file that has just been finished or deleted is in the next plan as such.
            guard !error.isMissing else { return .done }
            if !isRemote { store.noteDamage(of: transfer.listed) }
            refusals[target] = (error.description, .now + (isRemote ? Self.retryDelay : .zero))
            return nil
        }
    }
}
