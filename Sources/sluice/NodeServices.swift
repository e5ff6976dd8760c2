import Buffers
import Glibc
import ServiceLifecycle
import Synchronization
import UnixSignals

/// A signal that came when clients had been accepted and the service group did not listen yet.
enum EarlyEnd {
    static let isWanted = Atomic(false)
}

/// Stands for the node in the service group: its threads run on their own, it waits for the end and ends them.
struct NodeService: Service {
    let announce: @Sendable () -> Void
    let stop: @Sendable () -> Void
    /// For a second signal.
    let hurry: @Sendable () -> Void

    func run() async throws {
        // Here the group traps SIGTERM already: who has read that the node runs may end it.
        announce()
        if EarlyEnd.isWanted.load(ordering: .relaxed) { kill(getpid(), SIGTERM) }
        try await gracefulShutdown()
        let second = Task {
            for await _ in await UnixSignalsSequence(trapping: .sigterm, .sigint) { hurry() }
        }
        defer { second.cancel() }
        // Blocks for as long as the drain takes, so not on a thread of the concurrency pool.
        await runOnNewThread("stop", stop)
    }
}

struct HangUpService: Service {
    let signals: UnixSignalsSequence
    let reload: @Sendable () -> Void

    func run() async throws {
        for await _ in signals.cancelOnGracefulShutdown() {
            await runOnNewThread("reload", reload)
        }
    }
}

/// Returns a backlog's memory to the system once the backlog has stopped shrinking. That takes the allocator's locks for
/// some milliseconds, so it is not done at intervals.
struct MemoryReturnService: Service {
    private static let minDrainedBytes = 8 << 20

    let backlogBytes: @Sendable () -> Int

    func run() async throws {
        await cancelWhenGracefulShutdown {
            var (peak, previous) = (0, 0)
            // The sleep fails only when it is cancelled.
            while (try? await Task.sleep(for: .seconds(1))) != nil {
                let bytes = backlogBytes()
                peak = max(peak, bytes)
                guard bytes >= exchange(&previous, with: bytes), peak - bytes >= Self.minDrainedBytes else { continue }
                peak = bytes
                await runOnNewThread("trim", Allocator.returnFreePages)
            }
        }
    }
}

private func runOnNewThread(_ name: String, _ body: @escaping @Sendable () -> Void) async {
    await withCheckedContinuation { (continuation: CheckedContinuation<Void, Never>) in
        let work: @Sendable () -> Void = {
            body()
            continuation.resume()
        }
        // At the thread limit, blocking the pool is better than a node that cannot stop.
        do { try NamedThread(name, orThrow: { Failure("cannot start a thread: error \($0)") }, work).detach() } catch {
            work()
        }
    }
}
