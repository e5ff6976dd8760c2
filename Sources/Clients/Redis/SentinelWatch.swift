import Buffers
import Glibc
import Synchronization

/// Repeats the checks on a thread of its own while no sentinel with a quorum answers. Each check then has to wait for all silent
/// sentinels, since one of them may know of a failover, and connections must not wait with it.
enum SentinelWatch {
    /// Without a thread, the connections go on checking.
    static func startIfNeeded(_ server: RedisServer, _ purpose: RedisPurpose) {
        guard server.memory.state.withLock({ $0.schedule.claimWatch() }) else { return }
        do {
            let thread = try NamedThread("redis-sentinel", orThrow: { RedisError(.connection, "no thread: \($0)") }) {
                run(server, purpose)
            }
            thread.detach()
        } catch { server.memory.state.withLock { $0.schedule.cancelWatch() } }
    }

    private static func run(_ server: RedisServer, _ purpose: RedisPurpose) {
        repeat {
            sleep(1)
            // If it keeps failing, the last answer expires. Then a connection asks, and reports the error.
            let deadline = MonotonicClock.milliseconds + SentinelQuery.maxCheckTime
            _ = try? SentinelQuery(server, purpose, deadline: deadline)?.runBlocking()
        } while server.memory.state.withLock({ $0.schedule.continueWatch(MonotonicClock.milliseconds) })
    }
}
