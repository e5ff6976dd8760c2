internal import Buffers
import Dispatcher
internal import Glibc
import RowQueue
internal import Synchronization

/// Runs a file sink's compression and retention on a thread of its own, so that neither delays a write.
///
/// It shares no state with the writer. Each pass starts from the directory listing, which also finishes what a crash has
/// interrupted, and changes a file only while it holds the `flock` that the writer holds on its open files. A dated file
/// is rotated before it is compressed, so a late row starts a new file and never touches the compressed one.
final class FileMaintenanceLoop: Sendable {
    /// How long a dated file must have had no row before it is finished, in seconds.
    static let gracePeriod: Int64 = 2

    private let settings: FileSettings
    private let path: FilePath
    private let note: @Sendable (FileEvent) -> Void
    private let wakeSignal: EventSignal
    private let stopSignal: EventSignal
    private let thread = Mutex<NamedThread?>(nil)

    /// - Parameter note: is called on the loop's thread.
    init(_ settings: FileSettings, _ path: FilePath, note: @escaping @Sendable (FileEvent) -> Void) throws(SinkFailure)
    {
        self.settings = settings
        self.path = path
        self.note = note
        wakeSignal = try EventSignal()
        stopSignal = try EventSignal()
    }

    func start() throws(SinkFailure) {
        let started = try NamedThread("sink-file-maint", orThrow: SinkFailure.noThread) { [self] in run() }
        thread.withLock { $0 = started }
    }

    /// Asks for a pass, because a file was finished.
    func wake() { wakeSignal.signal() }

    /// Cancels a running compression and waits for the thread.
    func stop() {
        stopSignal.signal()
        wakeSignal.signal()
        thread.withLock { $0.take() }?.join()
    }

    private var isStopped: Bool { stopSignal.wait(nanoseconds: 0) }

    /// Nanoseconds between passes that nothing asked for.
    private var interval: Int64 {
        let longest: Int64 = settings.maxBytes == nil ? 60 : 10
        return max(1, min(longest, (settings.maxAge?.components.seconds ?? .max) / 10)) * 1_000_000_000
    }

    private func run() {
        var reported: Set<FileEvent> = []
        while true {
            wakeSignal.clear()
            if isStopped { return }
            var pass = FileMaintenancePass(settings: settings, path: path) { self.isStopped }
            pass.run()
            // A failure that persists is logged once.
            for event in pass.failures where !reported.contains(event) { note(event) }
            reported = Set(pass.failures)
            // Listing a large tree takes at most a tenth of the time.
            if stopSignal.wait(nanoseconds: max(250_000_000, pass.listingNanoseconds * 9)) { return }
            _ = wakeSignal.wait(nanoseconds: pass.hasPostponedFiles ? 1_000_000_000 : interval)
        }
    }
}
