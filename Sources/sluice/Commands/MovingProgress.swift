import Foundation
import JSONTree
import Management

/// Waits until clients have been moved, and shows on a terminal how far it is.
struct MovingProgress {
    let path: String
    /// `node drain` or `cluster rebalance`.
    let command: String

    /// Sinks that deliver nothing for so long are not waited for.
    private static let patience = Duration.seconds(10)

    /// - Returns: what the node says of itself, or of the cluster, in the end.
    /// - Throws: when the node's sinks can't deliver what they have.
    func wait() throws(AdminError) -> (text: String, data: JSONValue) {
        var least = Int.max
        var lastProgress = ContinuousClock.now
        let showsProgress = isatty(2) == 1
        defer { if showsProgress { Console.write("\r\u{1B}[K", to: STDERR_FILENO) } }
        while true {
            let answer = try AdminClient.run(
                path: path, command: command == "node drain" ? "node status" : "cluster status", arguments: [])
            guard let rest = rest(answer.data) else { return answer }
            let records = answer.data["undelivered"]?.integer ?? 0
            if records < least || records == 0 { (least, lastProgress) = (records, .now) }
            guard ContinuousClock.now - lastProgress < Self.patience else {
                throw .failed(
                    "the clients are gone, and \(records) records wait in sinks that deliver nothing: a stop would lose them\n"
                        + "Next: sluice ctl sinks list shows which; start their receivers, or stop the node all the same"
                )
            }
            if showsProgress { Console.write("\r\u{1B}[K\(rest)", to: STDERR_FILENO) }
            Thread.sleep(forTimeInterval: 0.3)
        }
    }

    /// What is still to be done; nil when it is done.
    private func rest(_ data: JSONValue) -> String? {
        if command == "node drain" {
            guard let state = data["state"]?.string, !["prohibiting", "disabled"].contains(state) else { return nil }
            let records = data["undelivered"]?.integer ?? 0
            return "\(state): \(data["clients"]?.integer ?? 0) clients, \(data["moved"]?.integer ?? 0) moved"
                + (records > 0 ? ", \(records) records in sinks" : "")
        }
        guard case .array(let nodes)? = data["nodes"] else { return nil }
        let busy = nodes.filter { $0["state"]?.string == "rebalancing" }.compactMap { $0["node"]?.string }
        return busy.isEmpty ? nil : "clients leave \(busy.joined(separator: ", "))"
    }
}
