import Access
import ArgumentParser
import Control

struct PayloadCommands: ParsableCommand {
    static let configuration = group(
        "payloads", "The declarations, validations and transformations of topics' payloads.", [List.self, Show.self],
        default: List.self)

    struct List: NodeCommand {
        static let configuration = command(
            "list", "List declarations, validations and transformations, with the counts of all nodes.")
        @OptionGroup var target: NodeTarget

        func run(on node: NodeSession) throws {
            let report = try node.client.run(PayloadOperations.list, Empty())
            let rows = report.payloads.map {
                [
                    $0.id, $0.topics.joined(separator: ", "), $0.format ?? "", $0.onInvalid, "\($0.checked)",
                    "\($0.invalid)", "\($0.rejected)",
                ]
            }
            let header = ["Id", "Topics", "Format", "On invalid", "Checked", "Invalid", "Rejected"]
            try node.print(
                report,
                text: rows.isEmpty ? "No declarations, validations or transformations.\n" : Text.table([header] + rows))
            node.warn(ofMissing: report.missingNodes)
        }
    }

    struct Show: NodeCommand {
        static let configuration = command("show", "Show one of them, with its latest errors.")
        @OptionGroup var target: NodeTarget
        @Argument(help: "Its name, or its id.") var name: String

        func run(on node: NodeSession) throws {
            let report = try node.client.run(PayloadOperations.show, Target(id: name))
            try node.print(report, text: report.payloads.map(Self.text).joined(separator: "\n"))
            node.warn(ofMissing: report.missingNodes)
        }

        private static func text(_ record: PayloadCheckRecord) -> String {
            let fields = Text.fields(
                width: 11,
                [
                    ("topics", record.topics.joined(separator: ", ")), ("format", record.format),
                    ("schema", record.schema), ("message", record.message), ("on_invalid", record.onInvalid),
                    ("checked", record.checked), ("invalid", record.invalid), ("rejected", record.rejected),
                ])
            let errors = record.latestErrors.isEmpty ? "" : "Latest errors:\n" + record.latestErrors.lines(line)
            return "\(record.id.escaped)\n" + fields + errors
        }

        private static func line(_ failure: PayloadCheckRecord.Failure) -> String {
            let source = [Text.time(failure.at), failure.node, failure.messageId, failure.clientid, failure.topic]
            let fault = [failure.path, failure.reason].compactMap(\.self).filter { !$0.isEmpty }.joined(separator: ": ")
            let details = [fault, failure.offset.map { "at byte \($0)" } ?? ""].filter { !$0.isEmpty }
            return "  " + source.filter { !$0.isEmpty }.joined(separator: "  ").escaped
                + (details.isEmpty ? "" : "\n    " + details.joined(separator: ", ").escaped)
        }
    }
}
