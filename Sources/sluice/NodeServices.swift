import Foundation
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
        await withCheckedContinuation { continuation in
            // Blocks for as long as the drain takes, so not on a thread of the concurrency pool.
            Thread.detachNewThread {
                stop()
                continuation.resume()
            }
        }
    }
}

struct HangUpService: Service {
    let signals: UnixSignalsSequence
    let reload: @Sendable () -> Void

    func run() async throws {
        for await _ in signals.cancelOnGracefulShutdown() {
            await withCheckedContinuation { continuation in
                Thread.detachNewThread {
                    reload()
                    continuation.resume()
                }
            }
        }
    }
}
