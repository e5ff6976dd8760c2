import Buffers
import Dispatcher
import RowQueue
import RuleState

/// Adds the rows, state inputs and dead letters of a shard's rules to the tick's writes. Confined to its shard.
final class RowRecorder: RowStore {
    private let logs: ShardLogs
    private let writer: CommandWriter

    init(_ logs: ShardLogs) {
        self.logs = logs
        writer = logs.writer
    }

    var hasPeers: Bool { logs.hasPeers }

    func store(_ appender: SinkAppender, areAwaited: Bool) {
        if appender.replicate(into: writer.commands, isAwaited: areAwaited) {
            if areAwaited { logs.holds.awaitsSessionLog = true }
        } else if logs.local?.store(appender) == false, areAwaited {
            logs.holds.isTickRefused = true
        }
    }

    func store(_ inputs: InputWriter, areAwaited: Bool) {
        inputs.flush(into: writer.commands, now: logs.context.now)
        if areAwaited { logs.holds.awaitsSessionLog = true }
    }

    func store(_ letters: RuleLetterBatch, areAwaited: Bool) {
        if let sequence = letters.storeLocal() {
            logs.local?.follow(sequence)
        } else if areAwaited {
            logs.holds.isTickRefused = true
        }
        guard !letters.sharedCommands.isEmpty else { return }
        writer.commands.append(letters.sharedCommands)
        if areAwaited { logs.holds.awaitsSessionLog = true }
    }

    func remove(_ results: ResultBatch) {
        results.appendRemoval(to: writer.commands)
        writer.followsWAL = true
    }

    var hasPendingJournalEntries: Bool { logs.local?.journal.hasPendingEntries == true }
    func writeJournal() { logs.local?.writeJournal() }

    func commitRows() {
        logs.commitLocal()
        logs.submit()
    }
}
