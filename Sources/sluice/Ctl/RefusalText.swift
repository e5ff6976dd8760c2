import Access
import Control

extension [RefusalRecord] {
    /// Each cause with its count, and below it its latest occurrences.
    private var causeLines: [String] {
        flatMap { record in
            ["\(record.cause) (\(record.count)): \(record.message)"] + record.latest.map { "  \($0.line)" }
        }.map(\.escaped)
    }

    /// The section of a `show`; empty without refusals.
    func section(indent: String = "") -> String {
        isEmpty ? "" : "\(indent)Latest refusals:\n" + causeLines.lines { "\(indent)  \($0)" }
    }
}

extension RefusalRecord {
    /// One line, with only the latest occurrence.
    var summary: String { "\(cause) (\(count)): \(message)" + (latest.first.map { " Latest: \($0.line)" } ?? "") }
}

extension Refusal {
    fileprivate var line: String {
        let names = [("client", clientid), ("user", username), ("topic", topic)].compactMap { name, value in
            value.map { ", \(name) \($0)" }
        }
        return "\(Text.time(at)) from \(peer)\(names.joined())" + (detail.map { ": \($0)" } ?? "")
    }
}
