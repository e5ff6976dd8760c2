import NodeConfig
import Problems
import RowQueue

/// Connects the sinks' dead letters to the node's limits and alarms.
enum DeadLetterOutlets {
    static func apply(_ limits: DeadLetterSettings, to letters: DeadLetterQueue, alarms: AlarmTable) {
        letters.limit(maxAge: limits.maxAge, maxBytes: limits.maxBytes) { losses in
            let alarm = Alarms.actions.deadLettersDropped
            let problem = losses.map {
                alarm(
                    (
                        expired: $0.expired, overLimit: $0.overLimit, overRuleLimit: $0.overRuleLimit,
                        unstored: $0.unstored
                    ))
            }
            alarms.set(alarm.id, to: problem)
        }
    }
}
