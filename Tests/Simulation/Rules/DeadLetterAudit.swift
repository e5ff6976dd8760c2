import Broker
import Dispatcher
import Problems
import RowQueue

/// A dead letter is an outcome only with a cause that the history justifies: its receiver has refused the row, or its
/// action was removed. The dead letters stay within their bound, and those that it evicts are counted.
final class DeadLetterAudit {
    /// An upper estimate of what a dead letter stores beside its body.
    private static let overheadBytes = 800

    /// The rows that have been seen as dead letters.
    private(set) var seen: Set<Row> = []
    private unowned let world: World
    private var refused: Set<Row> = []
    private var refusedBytes = 0
    /// From then on, the dead letters may have exceeded their bound.
    private var fullSince: Int64?

    init(in world: World) { self.world = world }

    func noteRefusal(of row: Row, bytes: Int) {
        refused.insert(row)
        refusedBytes += bytes + Self.overheadBytes
        guard refusedBytes > Limits.bufferBytes else { return }
        fullSince = fullSince ?? world.now
        world.drops.watch(for: 3000)
        world.drops.readsAlways = true
    }

    func wasDead(_ row: Row) -> Bool { refused.contains(row) || seen.contains(row) }
    func mayBeEvicted(_ row: Row) -> Bool { fullSince != nil && refused.contains(row) }

    /// Lists and checks those that the node answers for. Blocks.
    func list(on node: SimulatedNode) -> [(letter: DeadLetter, row: Row)] {
        var letters: [DeadLetter] = []
        do {
            try node.rules?.active.runtime.queues.deadLetters.forEachPage(matching: DeadLetterFilter()) { page in
                letters += page
                return true
            }
        } catch { world.trace(node.name, "cannot list its dead letters: \(error.reason)") }
        checkSize(of: letters.filter { !$0.isShared }, on: node)
        return letters.compactMap { letter in
            let row = letter.withFrame(Row.parse)?.row
            if !isJustified(letter, row) {
                world.report(
                    .deadLetterUnjustified,
                    "\(row?.description ?? "a row") of \(letter.sink) is a \(letter.isShared ? "replicated" : "local") dead letter "
                        + "on \(node.name): \(letter.cause) \(letter.reason)")
            }
            guard let row else { return nil }
            seen.insert(row)
            return (letter, row)
        }
    }

    /// The bound does not apply to the rows of removed actions.
    func checkSize(of letters: [DeadLetter], on node: SimulatedNode) {
        let bytes = letters.reduce(0) { $0 + ($1.cause == DeadLetter.removedCause ? 0 : $1.frame.count) }
        if bytes > Limits.bufferBytes {
            world.report(.boundExceeded, "\(node.name) has \(bytes) bytes of dead letters")
        }
    }

    private func isJustified(_ letter: DeadLetter, _ row: Row?) -> Bool {
        guard let row else { return false }
        guard letter.cause == DeadLetter.removedCause else { return letter.cause == "refused" && refused.contains(row) }
        let versions = world.rows.books(since: row).map { $0.webhook(for: row.receiver) }
        guard row.receiver < RuleBook.receivers else { return false }
        if versions.contains(nil) { return true }
        // A node that has missed edits cannot follow the URL of a webhook without a name. [docs/reference/sinks.md]
        return !letter.isShared && Set(versions.compactMap { $0?.isNamed == false ? $0?.url : nil }).count > 1
    }

    /// - Parameter count: of the refused rows that are neither delivered nor dead letters.
    func checkEvictions(_ count: Int) {
        guard let fullSince, world.drops.isComplete(during: fullSince...world.now), count > world.drops.total.letters
        else { return }
        world.report(.dropNotCounted, "\(count) dead letters are gone, and \(world.drops.total.letters) were counted")
    }

    /// So that their alarms end. Blocks.
    func purge(on node: SimulatedNode) {
        guard let letters = node.rules?.active.runtime.queues.deadLetters else { return }
        checkSize(of: list(on: node).map(\.letter).filter(\.isShared), on: node)
        do throws(SinkFailure) {
            try letters.forEachPage(matching: DeadLetterFilter()) { page throws(SinkFailure) in
                try letters.remove(page)
                return true
            }
        } catch { world.report(.noProgress, "\(node.name) cannot purge its dead letters: \(error.reason)") }
        // It would last for ten minutes.
        let wasActive = node.broker?.alarms.deactivate(Alarms.actions.deadLettersDropped.id) == true
        if letters.losses.overLimit > 0, !wasActive {
            world.report(.alarmMissing, "\(node.name) has dropped dead letters silently")
        }
    }
}
