import ConfigSchema
import Synchronization

package struct LogSettings: Sendable {
    package enum Level: String, Sendable, CaseIterable {
        case debug, info, notice, warning, error

        private static let inForce = Atomic(Level.info.rank)

        /// What this process logs by now: the configuration's, until somebody wants to see more, or less. Any thread.
        package static var current: Level {
            get { allCases[inForce.load(ordering: .relaxed)] }
            set { inForce.store(newValue.rank, ordering: .relaxed) }
        }

        private var rank: Int { Self.allCases.firstIndex(of: self) ?? 0 }
    }
    package enum Format: String, Sendable, CaseIterable { case text, json }

    package var level: Level
    package var format: Format

    init(_ keys: KeySection) {
        level = keys.declare(
            "level", FieldType<Level>.choice, default: .warning, emqx: .other("log.console.level"),
            doc: "The lowest level that is logged. The end of an alarm, a notice, is also logged at `warning`.")
        format = keys.declare(
            "format", FieldType<Format>.choice, default: .text, emqx: .other("log.console.formatter"),
            doc: "One line per message, or JSON.")
        keys.accept(
            UnsupportedField("console", instead: "set log.level and log.format: log output goes to standard error"),
            UnsupportedField(
                "file", instead: "remove it: log output goes to standard error, for systemd or a redirection"))
    }
}
