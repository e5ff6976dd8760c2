import Buffers

/// A shard has not answered in time, so a result would be incomplete. The work may still be done later.
package struct ShardTimeout: Error, CustomStringConvertible {
    package let shard: Int

    package var description: String { "shard \(shard) did not respond in time" }
}

/// Work that one shard does for another thread, which waits for the result. Not for a shard's thread.
struct ShardCall<Value: Sendable> {
    private let shard: Int
    private let commitTimeout: Int
    private let done: any TaskSemaphore
    private let result = Guarded<Value?>(nil)

    /// - Parameter body: calls `finish` once, in this tick or a later one.
    init(on shard: Shard, _ body: @escaping @Sendable (Shard, _ finish: @escaping @Sendable (Value) -> Void) -> Void) {
        self.shard = shard.index
        commitTimeout = Int(shard.context.timeouts.commit)
        done = shard.runtime.makeSemaphore()
        shard.execute { [done, result] shard in
            body(shard) { value in
                result.withLock { $0 = value }
                done.signal()
            }
        }
    }

    init(on shard: Shard, returning body: @escaping @Sendable (Shard) -> Value) {
        self.init(on: shard) { shard, finish in finish(body(shard)) }
    }

    /// Finishes when what `body` wrote is committed; never if that fails.
    init(on shard: Shard, storing body: @escaping @Sendable (Shard) -> Value) {
        self.init(on: shard) { shard, finish in
            let value = body(shard)
            if let commits = shard.commits {
                commits.whenCommitted { if $0 { finish(value) } }
            } else {
                finish(value)
            }
        }
    }

    /// For a call that finishes with a commit, which may have to outlast an election.
    func waitForCommit() throws(ShardTimeout) -> Value { try wait(milliseconds: commitTimeout) }

    func wait(milliseconds: Int = 5000) throws(ShardTimeout) -> Value {
        guard done.wait(milliseconds: milliseconds), let value = result.withLock({ $0 }) else {
            throw ShardTimeout(shard: shard)
        }
        return value
    }
}
