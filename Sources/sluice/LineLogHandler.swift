import Access
import Buffers
import FoundationEssentials
import Glibc
import JSONTree
import Logging
import NodeConfig

/// One line on standard error for each event, as `log.format` says.
struct LineLogHandler: LogHandler {
    private static let isForPeople = Terminal.isForPeople(STDERR_FILENO)
    private static let hasColours = Terminal.hasColours(STDERR_FILENO)

    let label: String
    let format: LogSettings.Format
    var metadata: Logger.Metadata = [:]
    /// The same for all loggers of the process.
    var logLevel: Logger.Level {
        get { Logger.Level(LogSettings.Level.current) }
        set {
            guard let level = LogSettings.Level(rawValue: newValue.rawValue) else { return }
            LogSettings.Level.current = level
        }
    }

    subscript(metadataKey key: String) -> Logger.Metadata.Value? {
        get { metadata[key] }
        set { metadata[key] = newValue }
    }

    func log(event: LogEvent) {
        let members = metadata.merging(event.metadata ?? [:], uniquingKeysWith: { $1 }).mapValues { "\($0)" }
        let line =
            format == .json
            ? Self.json(event, members)
            : Array((Self.isForPeople ? Self.forTerminal(event, members) : text(event, members)).utf8)
        LogOutput.standardError.write(line + [UInt8(ascii: "\n")])
    }

    private static func json(_ event: LogEvent, _ members: [String: String]) -> [UInt8] {
        let own: [String: JSONValue] = [
            "time": .string(Date().formatted(Date.ISO8601FormatStyle(includingFractionalSeconds: true))),
            "level": .string(event.level.rawValue), "msg": .string(event.message.description),
        ]
        return JSONValue.object(own.merging(members.mapValues { .string($0) }, uniquingKeysWith: { $1 })).encoded()
    }

    /// As swift-log writes it: time, level, `key=value`, message.
    private func text(_ event: LogEvent, _ members: [String: String]) -> String {
        "\(Self.time("%Y-%m-%dT%H:%M:%S%z")) \(event.level) \(label):\(Self.fields(members)) [\(event.source)] \(event.message)"
    }

    /// The message, in the colour of its level; then level and time, dimmed; then the fields.
    private static func forTerminal(_ event: LogEvent, _ members: [String: String]) -> String {
        func styled(_ text: String, _ code: Int?) -> String {
            guard hasColours, let code else { return text }
            return "\u{1B}[\(code)m\(text)\u{1B}[0m"
        }
        var members = members
        members["alarm.name"] = members["alarm.name"].map(Text.alarmName)
        let colour = event.level >= .error ? 31 : event.level == .warning ? 33 : nil
        return styled(event.message.description.escaped, colour) + " "
            + styled("[\(event.level) \(time("%Y-%m-%d %H:%M:%S"))]", 2) + fields(members)
    }

    /// A value with spaces, `=` or quotes is quoted, and line feeds are escaped, so that what a client calls itself is
    /// neither another key nor another line.
    private static func fields(_ members: [String: String]) -> String {
        members.sorted { $0.key < $1.key }.map { key, value in
            let isAboutRules = key.hasPrefix("rule") || key.hasPrefix("sink.")
            return " \(key)=\(quoted(isAboutRules ? ShortForm.naming(value) : value))"
        }.joined()
    }

    private static func quoted(_ text: String) -> String {
        let text = text.escaped
        guard text.isEmpty || text.contains(where: { $0.isWhitespace || $0 == "=" || $0 == "\"" }) else { return text }
        return "\"" + text.replacing("\\", with: "\\\\").replacing("\"", with: "\\\"") + "\""
    }

    private static func time(_ format: String) -> String {
        var seconds = Glibc.time(nil)
        var parts = tm()
        localtime_r(&seconds, &parts)
        var buffer = [CChar](repeating: 0, count: 40)
        let count = strftime(&buffer, buffer.count, format, &parts)
        return String(decoding: buffer[..<count].lazy.map { UInt8(bitPattern: $0) }, as: UTF8.self)
    }
}
