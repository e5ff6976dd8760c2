/// How many nodes should have each file of one archive, as one node plans it. [ADR-0038]
///
/// Nodes can disagree, because one lags behind a change of the members or the rules. No node may then delete what another
/// sends again, so the two numbers differ until they agree.
package struct CopyCount {
    /// The lowest default, and that of a report which version 0.3 has stored.
    static let minimumDefault = 2

    /// A file with fewer holders is sent to another core.
    let wanted: Int
    /// A copy is surplus once so many other holders precede its node.
    let retained: Int

    init(of archive: String, own: NodeReport, peers: [NodeReport]) {
        func count(on report: NodeReport) -> Int {
            report.archives[archive]?.configuredCopies ?? report.defaultCopies ?? Self.minimumDefault
        }
        // A node that has joined since the archive was disabled or removed does not know its `copies`.
        let all = [own] + peers
        let informed = all.filter { $0.archives[archive] != nil }
        retained = (informed.isEmpty ? all : informed).map(count).max() ?? count(on: own)
        wanted = own.archives[archive] == nil && !informed.isEmpty ? retained : count(on: own)
        assert(wanted <= retained, "A node does not send a copy that it would delete.")
    }

    /// The number without `copies`: one more than the cores that the quorum may lose.
    package static func standard(voters: Int) -> Int { max(minimumDefault, toleratedLosses(voters: voters) + 1) }

    /// A sentence for the user; nil if an archive with these `copies` survives what the quorum survives.
    package static func warning(archive: String, copies: Int, voters: Int) -> String? {
        let losses = toleratedLosses(voters: voters)
        guard copies <= losses else { return nil }
        return "the archive \(archive) has copies: \(copies), so it can lose rows with \(copies) lost"
            + " \(copies == 1 ? "core" : "cores"), while the cluster survives \(losses);"
            + " remove the key, or set it to \(losses + 1)"
    }

    private static func toleratedLosses(voters: Int) -> Int { max(0, voters - 1) / 2 }
}
