import ArgumentParser
import Control
import History

struct ArchiveReplays: NodeCommand {
    static let configuration = CommandConfiguration(
        commandName: "replays", abstract: "List the replays of all nodes, or cancel one.",
        discussion: "Exits with 1 if a node does not answer.")

    @Option(help: ArgumentHelp("Cancel this replay. It can be resumed.", valueName: "id")) var cancel: String?
    @OptionGroup var target: NodeTarget

    func run(on node: NodeSession) throws {
        if let cancel {
            let done = try node.client.gather(ReplayOperations.cancel, Target(id: cancel)).requiringAnswer().values[0]
            return try node.print(done, text: Text.done(note: done.note))
        }
        let gathered = try node.client.gather(ReplayOperations.list, Empty()).requiringAnswer()
        let jobs = gathered.values.joined().sorted { $0.startedAt ?? 0 < $1.startedAt ?? 0 }
        try node.print(jobs, text: jobs.isEmpty ? "There are no replays.\n" : table(jobs))
        try node.reportMissing(gathered.missingNodes.map { "\($0) did not answer" })
    }

    private func table(_ jobs: [JobRecord]) -> String {
        let rows = jobs.map { job in
            [
                job.id, job.node, job.startedAt.map(Text.time) ?? "", (job.target ?? "").escaped,
                job.state.rawValue + (job.dryRun ? " (dry run)" : ""), "\(job.replayed)",
                "\(job.failures?.count ?? job.backfill?.failed ?? 0)", job.backfill.map { "\($0.results)" } ?? "",
                job.reached.map(Text.time) ?? "",
            ]
        }
        let problems = jobs.compactMap { job in job.error.map { "\(job.id): \($0.prefix { $0 != "\n" })" } }
        return Text.table(
            [["ID", "Node", "Started", "Target", "State", "Messages", "Failed", "Results", "Reached"]] + rows)
            + problems.lines(\.escaped)
            + (jobs.contains { $0.resumable == true } ? "To resume one: sluice archive replay --resume ID\n" : "")
    }
}
