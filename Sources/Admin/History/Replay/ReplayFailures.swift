import Broker
import Buffers
import Control

/// The messages of a replay on which a rule without state, or an action's templates, have failed.
package struct ReplayFailures: ControlMessage {
    package struct Cause: ControlMessage {
        /// The error's name and place.
        package var error: String
        package var count: Int
        /// The id of the first message.
        package var firstMessage: String
    }

    private static let maxCauses = 10

    /// The sum of the four destinations, unless it is a dry run.
    package var count = 0
    /// The first ten.
    package var causes: [Cause] = []
    package var onError = 0
    package var ruleDeadLetters = 0
    /// The action has got them unrendered, so its `dead_letter` applies.
    package var actionDeadLetters = 0
    package var discarded = 0

    mutating func add(_ failure: ReplayFailure, of id: String, isDryRun: Bool) {
        count += 1
        if let known = causes.firstIndex(where: { $0.error == failure.cause }) {
            causes[known].count += 1
        } else if causes.count < Self.maxCauses {
            causes.append(Cause(error: failure.cause, count: 1, firstMessage: id))
        }
        guard !isDryRun else { return }
        switch failure.destination {
        case .onError: onError += 1
        case .ruleDeadLetter: ruleDeadLetters += 1
        case .actionDeadLetter: actionDeadLetters += 1
        case .discarded: discarded += 1
        }
    }

    /// - Parameter werePublished: whether the messages went to a topic before the rules ran.
    func sentences(werePublished: Bool) -> [String] {
        let destinations = [
            (werePublished ? count : 0, "reached the topic's subscribers nevertheless"),
            (onError, "went to on_error"),
            (ruleDeadLetters, "went to the rule's dead letters; see sluice ctl dlq list"),
            (actionDeadLetters, "went to the action's dead_letter; see sluice ctl dlq list"),
            (discarded, "left no dead letter; correct the cause, and replay again"),
        ]
        return causes.map { "\($0.count.counting("message")) failed with \($0.error); the first is \($0.firstMessage)" }
            + destinations.filter { $0.0 > 0 }.map { "\($0.0.counting("failed message")) \($0.1)" }
    }
}

extension JobRecord {
    /// Whether it has ended, and nothing has failed or is missing.
    package var isSuccess: Bool {
        state == .done && skipped == 0 && dropped ?? 0 == 0 && failures == nil && backfill?.isComplete != false
    }

    /// The messages that count towards the limit.
    package var handled: Int { replayed + skipped + (failures?.count ?? 0) + (unmatched ?? 0) + (filtered ?? 0) }

    mutating func count(_ outcome: ReplayOutcome, of id: String) {
        switch outcome {
        case .taken: replayed += 1
        case .unmatched: unmatched = (unmatched ?? 0) + 1
        case .filtered: filtered = (filtered ?? 0) + 1
        case .failed(let failure):
            var all = failures ?? ReplayFailures()
            all.add(failure, of: id, isDryRun: dryRun)
            failures = all
        }
    }
}
