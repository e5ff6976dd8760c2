import Cluster
import JSONTree

extension AdminCommands {
    private static let rebalanceUsage = "cluster rebalance [--dry-run] [--threshold <times>] [--rate <N>/s] [--wait]"

    static let rebalanceCommands: [Command] = [
        Command(
            name: "cluster rebalance", arguments: String(rebalanceUsage.dropFirst("cluster rebalance ".count)),
            summary: "Have nodes with many clients give some to the others"
        ) { c, a throws(AdminError) in try c.rebalance(a) }
    ]

    private func rebalance(_ arguments: [String]) throws(AdminError) -> Result {
        let options = try CommandOptions(
            arguments, allowed: ["dry-run", "threshold", "rate"], usage: Self.rebalanceUsage)
        try options.noWords()
        let threshold = options.text("threshold").map { Double($0) } ?? 1.1
        guard let threshold, (1...1000).contains(threshold) else {
            throw .usage("--threshold says how many times the average a node may have, such as 1.1")
        }
        let isDryRun = options.has("dry-run")
        let result = try evacuation.rebalance(
            threshold: threshold, rate: try options.rate("rate") ?? EvacuationOrder().rate, isDryRun: isDryRun)
        let answer = Result(text: text(result, isDryRun), data: data(result, isDryRun))
        guard result.failures.isEmpty else {
            throw .failed(
                answer.text
                    + result.failures.sorted { $0.key < $1.key }.map { "\($0.key): \($0.value)" }.joined(
                        separator: "\n"))
        }
        return answer
    }

    private func text(_ result: Evacuation.Rebalance, _ isDryRun: Bool) -> String {
        let plan = result.plan
        let width = max(4, result.clients.keys.map(\.count).max() ?? 0)
        var text = "\(padded("Node", width))  Clients  Gives\n"
        for (name, clients) in result.clients.sorted(by: { $0.key < $1.key }) {
            let given = plan.donors.first { $0.name == name }.map { $0.clients - $0.goal }
            text += "\(padded(name, width))  \(padded("\(clients)", 7))  \(given.map { "\($0)" } ?? "-")\n"
        }
        guard !plan.donors.isEmpty, !plan.recipients.isEmpty else { return text + "The nodes are balanced.\n" }
        let what = "\(plan.moves) clients \(isDryRun ? "would go" : "go") to \(plan.recipients.joined(separator: ", "))"
        return text + what
            + (isDryRun ? "; nothing was done.\n" : ".\nNext: sluice ctl cluster status shows how far it is\n")
    }

    private func data(_ result: Evacuation.Rebalance, _ isDryRun: Bool) -> JSONValue {
        .object([
            "dry_run": .boolean(isDryRun), "average": .integer(Int(clamping: result.plan.average)),
            "moves": .integer(Int(clamping: result.plan.moves)),
            "recipients": .array(result.plan.recipients.map { .string($0) }),
            "clients": .object(result.clients.mapValues { .integer(Int(clamping: $0)) }),
            "donors": .array(
                result.plan.donors.map {
                    .object([
                        "node": .string($0.name), "clients": .integer(Int(clamping: $0.clients)),
                        "goal": .integer(Int(clamping: $0.goal)),
                    ])
                }),
        ])
    }
}
