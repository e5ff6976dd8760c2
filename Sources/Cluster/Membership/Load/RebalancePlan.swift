/// Which nodes give how many clients away so that all have about as many. Pure.
package struct RebalancePlan: Sendable, Equatable {
    package struct Donor: Sendable, Equatable {
        package var name: String
        package var clients: UInt64
        /// What it keeps.
        package var goal: UInt64
    }

    /// Those with the most first.
    package var donors: [Donor]
    /// Nodes with less than the average, by name.
    package var recipients: [String]
    /// Clients of a node, rounded up.
    package var average: UInt64

    /// - Parameters:
    ///   - clients: by the names of the nodes that take some.
    ///   - threshold: a node with more than so many times the average is a donor. [EMQX: rel-conn-threshold]
    package init(_ clients: [String: UInt64], threshold: Double) {
        let total = clients.values.reduce(0, +)
        let count = UInt64(clients.count)
        let average = count == 0 ? 0 : total / count + (total % count == 0 ? 0 : 1)
        self.average = average
        donors = clients.filter { $0.value > average && Double($0.value) > Double(average) * threshold }
            .sorted { ($1.value, $0.key) < ($0.value, $1.key) }
            .map { Donor(name: $0.key, clients: $0.value, goal: average) }
        recipients = clients.filter { $0.value < average }.map(\.key).sorted()
    }

    package var moves: UInt64 { donors.reduce(0) { $0 + $1.clients - $1.goal } }
}
