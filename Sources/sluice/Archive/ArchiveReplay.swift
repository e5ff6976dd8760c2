import Access
import ArgumentParser
import Control

struct ArchiveReplay: NodeCommand {
    static let configuration = CommandConfiguration(
        commandName: "replay",
        abstract: "Send archived messages to a topic, an action or a rule.",
        discussion:
            "Ctrl-C cancels it. A replay that ends early exits with 1 and prints the --cursor that continues it.")

    @OptionGroup var filter: ArchiveFilterOptions
    @Option(help: "Continue from where a previous command stopped.") var cursor: String?
    @Option(help: "Publish to this template, such as 'replay/${topic}'.") var toTopic: String?
    @Option(help: "Send the messages to this action or webhook, bypassing its rule's SQL.") var toAction: String?
    @Option(help: "Send the messages to this rule.") var toRule: String?
    @Option(help: "Keep the original timing at this speed, such as 1x or 10x.") var speed: String?
    @Option(help: "The maximum messages per second, such as 500/s.") var rate: String?
    @Option(help: "Stop after this many messages.") var limit: Int?
    @Flag(help: "With --to-topic: keep the retain flag.") var keepRetain = false
    @Flag(help: "With --to-topic: also run the rules on the messages.") var throughRules = false
    @Flag(help: "Only count the messages.") var dryRun = false
    @OptionGroup var target: NodeTarget

    func run(on node: NodeSession) throws {
        let request = try ReplayRequest(
            query: filter.query(cursor: cursor), toTopic: toTopic, toAction: toAction, toRule: toRule,
            speed: number(speed, unit: "x"), rate: number(rate, unit: "/s"),
            limit: limit, keepRetain: keepRetain, throughRules: throughRules, allowPartial: filter.allowPartial,
            dryRun: dryRun)
        let job = try watch(node.client.run(ReplayOperations.start, request), node)
        var text = "\(dryRun ? "Would replay" : "Replayed") \(job.replayed) message\(job.replayed == 1 ? "" : "s")"
        text += job.skipped > 0 ? "; \(job.skipped) skipped" : ""
        text +=
            (job.dropped ?? 0 > 0 ? "; subscribers dropped \(job.dropped ?? 0).\n" : ".\n") + job.notes.lines(\.escaped)
        if job.state != .done { text += (job.error ?? "Cancelled.") + "\n" }
        if job.state != .done || job.replayed + job.skipped == limit, !dryRun, let cursor = job.cursor {
            text += "To continue, add: --cursor \(cursor)\n"
        }
        try node.print(job, text: text)
        guard job.state == .done, job.skipped == 0, job.dropped ?? 0 == 0 else { throw ExitCode(1) }
    }

    private func watch(_ started: JobRecord, _ node: NodeSession) throws -> JobRecord {
        let (id, progress) = (Target(id: started.id), ProgressLine())
        var (job, isCancelled) = (started, false)
        defer { progress.clear() }
        Interrupt.trap()
        while job.state == .running {
            blockingSleep(seconds: 0.1)
            // Behind a load balancer the next request may reach another node.
            if Interrupt.isRequested, !isCancelled {
                isCancelled = try !node.client.gather(ReplayOperations.cancel, id).answers.isEmpty
            }
            job =
                try target.url == nil
                ? node.client.run(ReplayOperations.show, id)
                : node.client.gather(ReplayOperations.show, id).requiringAnswer().answers[0].value
            progress.show("\(job.replayed) messages")
        }
        return job
    }

    private func number(_ text: String?, unit: String) throws(ControlError) -> Double? {
        guard let text else { return nil }
        guard let number = Double(text.hasSuffix(unit) ? text.dropLast(unit.count) : text[...]), number.isFinite
        else {
            throw ControlError(.invalid, "\"\(text)\" is not a number such as 10\(unit)")
        }
        return number
    }
}
