import Archive
import Control
import JSONTree

/// Prints the lines of a client's ``ArchiveSummary``. Of a run of rows about messages it prints the first few, and counts the
/// rest, also if the run has come from several nodes or pages.
struct TimelinePrinter {
    private let zone: LocalZone
    private var shown = 0
    private var hidden: [String: Int] = [:]
    private var output = ""
    /// Those that are not printed yet, the latest arrival first.
    private var delayed: [CoverageGap.DelayedMessage] = []

    init(zone: LocalZone) { self.zone = zone }

    mutating func print(_ lines: [String]) {
        for line in lines { if let row = JSONValue(Array(line.utf8)) { add(row) } }
        Console.write(exchange(&output, with: ""))
    }

    /// They are printed among the rows, at the times of their arrival.
    mutating func insert(_ messages: [CoverageGap.DelayedMessage]) {
        delayed = (delayed + messages).sorted { ($0.receivedAt, $0.id) > ($1.receivedAt, $1.id) }
    }

    mutating func finish() {
        addDelayed(before: .max)
        endRun()
        print([])
    }

    private mutating func add(_ row: JSONValue) {
        func text(_ key: String) -> String { row[key]?.string ?? "" }
        let (event, id) = (text("event"), text("id"))
        let detail = event.hasPrefix("client.") ? JSONValue(Array(text("detail").utf8)) : nil
        let reason = event == "client.connected" && detail?["clean_start"] == true ? "clean start" : text("reason")
        let what = event + (reason.isEmpty ? "" : " (\(reason))")
        if let count = row["count"]?.integer { return hidden[what, default: 0] += count }
        // A message precedes a disconnection in the same millisecond.
        let time = Int64(row["timestamp"]?.integer ?? 0)
        addDelayed(before: event == "client.disconnected" ? min(time, .max - 1) + 1 : time)
        if id.isEmpty { endRun() } else { shown += 1 }
        guard shown <= ArchiveSummary.shownOfRun else { return hidden[what, default: 0] += 1 }
        let parts = [
            zone.text(time), text("node"), what, text("topic"),
            id.isEmpty ? text("peerhost") : id,
            event == "client.connack" && !text("username").isEmpty ? "user \(text("username").bounded)" : "",
            detail?["reason_detail"]?.string ?? "",
        ]
        output += parts.filter { !$0.isEmpty }.joined(separator: "  ").escaped + "\n"
    }

    private mutating func addDelayed(before time: Int64) {
        while let message = delayed.last, message.receivedAt < time {
            delayed.removeLast()
            let what = "delayed (waiting until \(zone.text(message.dueAt)))"
            let parts = [zone.text(message.receivedAt), message.node, what, message.topic, message.id]
            output += parts.joined(separator: "  ").escaped + "\n"
        }
    }

    private mutating func endRun() {
        output += hidden.sorted(by: <).lines { "  … and \($0.value) more \($0.key)".escaped }
        shown = 0
        hidden = [:]
    }
}
