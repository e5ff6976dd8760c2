import NIOCore
import Synchronization

/// A shard on a NIO event loop: for TLS and WebSocket listeners, where the pipeline earns its cost.
///
/// `@unchecked Sendable`: everything but the wake flag is confined to the event loop.
final class NIOShardLoop: @unchecked Sendable {
    let shard: Shard
    let eventLoop: any EventLoop
    private let wakePending = Atomic<Bool>(false)
    private let hasEnded = Atomic<Bool>(false)
    private var isInTick = false
    private var timer: RepeatedTask?

    init(shard: Shard, eventLoop: any EventLoop) {
        self.shard = shard
        self.eventLoop = eventLoop
        shard.wake = { [unowned self] in self.wake() }
    }

    func start() {
        eventLoop.execute {
            self.timer = self.eventLoop.scheduleRepeatedTask(
                initialDelay: .milliseconds(500), delay: .milliseconds(500)
            ) { _ in
                self.beginTick()
                self.shard.timerTick()
            }
        }
    }

    func stop() {
        guard !hasEnded.load(ordering: .acquiring) else { return }
        eventLoop.execute { self.timer?.cancel() }
    }

    /// The event loop has ended: nothing is for it any more.
    func end() {
        hasEnded.store(true, ordering: .releasing)
        wakePending.store(true, ordering: .releasing)
    }

    private func wake() {
        guard !wakePending.exchange(true, ordering: .acquiringAndReleasing) else { return }
        eventLoop.execute { self.takeMail() }
    }

    /// Never in the middle of a tick: who asks other nodes in one counts on their answers coming later.
    private func takeMail() {
        guard !isInTick else { return eventLoop.execute { self.takeMail() } }
        wakePending.store(false, ordering: .releasing)
        beginTick()
    }

    /// The first to come in a round of the event loop reads the clock and has the round's end scheduled: one flush per
    /// tick, however many channels had something to read.
    @inline(__always)
    func beginTick() {
        guard !isInTick else { return }
        isInTick = true
        shard.readClock()
        // The mail first: what it brings was sent before anything that its sender's clients then said.
        shard.drainMailbox()
        eventLoop.execute {
            // Channels call back while they are written to and closed: that begins no tick, and takes no mail.
            self.shard.endTick()
            self.isInTick = false
        }
    }

    /// Has a connection go on whose channel has room again. Not at once: NIO says so in the middle of the write that has filled it.
    func writeSoon(_ connection: Connection) {
        eventLoop.assumeIsolated().execute {
            self.beginTick()
            connection.transportWritable()
        }
    }
}
