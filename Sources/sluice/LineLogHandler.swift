import Access
import FoundationEssentials
import Glibc
import JSONTree
import Logging
import NodeConfig
import RowQueue

/// One line on standard error for each event, as `log.format` says.
struct LineLogHandler: LogHandler {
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

    init(label: String, format: LogSettings.Format) {
        self.label = label
        self.format = format
    }

    subscript(metadataKey key: String) -> Logger.Metadata.Value? {
        get { metadata[key] }
        set { metadata[key] = newValue }
    }

    func log(event: LogEvent) {
        let members = metadata.merging(event.metadata ?? [:], uniquingKeysWith: { $1 }).mapValues { "\($0)" }
        let line = format == .json ? Self.json(event, members) : text(event, members)
        LogOutput.standardError.write(line + [UInt8(ascii: "\n")])
    }

    private static func json(_ event: LogEvent, _ members: [String: String]) -> [UInt8] {
        let own: [String: JSONValue] = [
            "time": .string(Date().formatted(Date.ISO8601FormatStyle(includingFractionalSeconds: true))),
            "level": .string(event.level.rawValue), "msg": .string(event.message.description),
        ]
        return JSONValue.object(own.merging(members.mapValues { .string($0) }, uniquingKeysWith: { $1 })).encoded()
    }

    /// As swift-log writes it: time, level, `key=value`, message. A value with spaces, `=` or quotes stands in quotes, and line feeds are
    /// written as `\u{A}`, so that what a client calls itself is neither another key nor another line.
    private func text(_ event: LogEvent, _ members: [String: String]) -> [UInt8] {
        var line = "\(Self.time()) \(event.level) \(label):"
        for (key, value) in members.sorted(by: { $0.key < $1.key }) {
            let isAboutRules = key.hasPrefix("rule") || key.hasPrefix("sink.")
            line += " \(key)=\(Self.quoted(isAboutRules ? ShortForm.naming(value) : value))"
        }
        return Array("\(line) [\(event.source)] \(event.message)".utf8)
    }

    private static func quoted(_ text: String) -> String {
        let text = text.escaped
        guard text.isEmpty || text.contains(where: { $0.isWhitespace || $0 == "=" || $0 == "\"" }) else { return text }
        return "\"" + text.replacing("\\", with: "\\\\").replacing("\"", with: "\\\"") + "\""
    }

    private static func time() -> String {
        var seconds = Glibc.time(nil)
        var parts = tm()
        localtime_r(&seconds, &parts)
        var buffer = [CChar](repeating: 0, count: 40)
        let count = strftime(&buffer, buffer.count, "%Y-%m-%dT%H:%M:%S%z", &parts)
        return String(decoding: buffer[..<count].lazy.map { UInt8(bitPattern: $0) }, as: UTF8.self)
    }
}
