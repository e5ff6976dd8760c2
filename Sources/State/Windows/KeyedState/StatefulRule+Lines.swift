import RuleEngine

extension StatefulRule {
    /// For people: what it remembers, and the bounds.
    package var lines: [String] {
        let ttl =
            switch kind {
            case .lag: settings.analyticTTL
            case .window: settings.ttl
            case .silent, .sustained, .filter: settings.alarm?.table == nil ? settings.statusTTL : StateSettings.forever
            }
        let keys = settings.maxKeys == .max ? "" : "\(settings.maxKeys) keys and "
        let bounds =
            "state: one for the cluster, up to \(keys)\(Self.size(settings.maxBytes)), "
            + "\(Self.size(settings.maxQueueBytes)) of queued inputs, idle keys "
            + (ttl == StateSettings.forever ? "without a time limit" : "for \(Self.text(ttl))")
        let filters = kind == .filter ? settings.filters.lines : settings.filters.lines(defaultKey: "key of the state")
        return [analyticLine, windowLine, alarmLine].compactMap { $0 } + filters + [bounds]
    }

    private var analyticLine: String? {
        guard let shape = compiled.state?.analytic?.shape else { return nil }
        guard !shape.isPlainLag else {
            return "lag: \(shape.depth) earlier \(shape.depth == 1 ? "message" : "messages") per key"
        }
        return "remembers per key: " + Set(shape.cells.map(\.function.rawValue)).sorted().joined(separator: ", ")
            + (settings.analyticTTL == StateSettings.forever ? ", without a time limit" : "")
    }

    private var windowLine: String? {
        guard let shape = compiled.state?.window?.shape else { return nil }
        let by = "by \(compiled.options.time ?? "arrival")"
        let closed = "closed \(Self.text(settings.grace)) after its end"
        var parts: [String?]
        switch shape.kind {
        case .aligned(let hop, let hops):
            let zone = settings.timeZone.map { " in \($0.name)" } ?? ""
            parts = [
                Self.text(hop, times: hops) + (hops == 1 ? "" : " every \(Self.text(hop, times: 1))") + zone, by,
                closed,
            ]
            parts.append(settings.revisionPeriod.map { "revised for \(Self.text($0))" })
            parts.append(settings.emitsEmpty ? "with rows for empty windows" : nil)
        case .sliding(let length, let delay):
            parts = [
                "\(Self.text(length)) before\(delay == 0 ? "" : " and \(Self.text(delay)) after") each message", by,
            ]
        case .session(let maxLength, let timeout):
            parts = [
                "sessions of up to \(Self.text(maxLength)) that end after \(Self.text(timeout)) of silence", by, closed,
            ]
        case .count(let length, let interval):
            parts = ["\(length) messages" + (interval == length ? "" : " every \(interval)"), by]
        }
        return "window: " + parts.compactMap { $0 }.joined(separator: ", ")
    }

    private var alarmLine: String? {
        guard let alarm = settings.alarm else { return nil }
        let offsets = compiled.options.offsets(after: compiled.sql)
        let written = zip(compiled.options.expressions, offsets).map { text, offset in
            text.map { compiled.text(offset..<offset + $0.utf8.count) }
        }
        let parts = [
            written[3] ?? Self.text(alarm.duration),
            "for each \(alarm.key ?? (separatesTopics ? "client and topic" : "client"))"
                + (alarm.table.map { " of the table \($0)" } ?? ""),
            written[1].map { "when \($0)" }, written[2].map { "until \($0)" },
            alarm.clearDelay > 0 ? "ending after \(Self.text(alarm.clearDelay))" : nil,
            alarm.reminderInterval.map { "again every \(Self.text($0))" },
            alarm.resolves ? "and when it resolves" : nil,
        ]
        return "\(kind.rawValue): " + parts.compactMap { $0 }.joined(separator: ", ")
    }

    private static func text(_ milliseconds: Int64) -> String { RowGateSettings.text(milliseconds * 1_000_000) }

    private static func text(_ hop: WindowKind.Hop, times: Int64) -> String {
        switch hop {
        case .milliseconds(let count): text(count * times)
        case .weeks(let count): count * times == 1 ? "1 week" : "\(count * times) weeks"
        case .months(let count): count * times == 1 ? "1 month" : "\(count * times) months"
        }
    }

    private static func size(_ bytes: Int) -> String {
        bytes % (1 << 30) == 0 ? "\(bytes >> 30)GB" : bytes % (1 << 20) == 0 ? "\(bytes >> 20)MB" : "\(bytes >> 10)KB"
    }
}
