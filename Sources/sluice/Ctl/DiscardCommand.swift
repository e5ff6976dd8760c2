import ArgumentParser
import Buffers
import Control

/// Implements `sluice ctl queues discard`.
struct DiscardCommand: NodeCommand {
    static let configuration = command(
        "discard", "Discard an action's queued rows or a session's queued messages, on all nodes.")

    @OptionGroup var target: NodeTarget
    @Option(help: .init("The action whose rows are discarded.", valueName: "name")) var action: String?
    @Option(help: .init("The client whose messages are discarded. It keeps its session.", valueName: "id"))
    var client: String?
    @Flag(help: "Discard them. Without it, the command shows what it would discard, and exits with 1.") var yes = false
    @Flag(help: "Only show what would be done.") var dryRun = false

    func run(on node: NodeSession) throws {
        guard let id = action ?? client, action == nil || client == nil else {
            throw ControlError(.invalid, "name either --action or --client\nNext: sluice ctl queues")
        }
        let result = try node.client.run(
            action == nil ? DiscardOperations.session : DiscardOperations.action, .init(id: id, confirm: yes && !dryRun)
        )
        let name = action == nil ? id.escaped : ShortForm.naming(result.id)
        let count = result.discarded.counting(action == nil ? "queued message" : "queued row")
        var text = "\(result.dryRun ? "Would discard" : "Discarded") \(count) of \(name).\n"
        if let letters = result.deadLetters, letters > 0 {
            text += "Not included: \(letters.counting("dead letter")). "
            text += "To delete those: sluice ctl dlq purge --action '\(id)' --all-nodes\n"
        }
        let isUnconfirmed = !yes && !dryRun
        try node.print(result, text: text + (isUnconfirmed ? "Nothing was changed.\nNext: add --yes\n" : ""))
        try node.reportMissing((result.missingNodes ?? []).map { "\($0) did not answer, and keeps its local rows" })
        if isUnconfirmed { throw ExitCode(1) }
    }
}
