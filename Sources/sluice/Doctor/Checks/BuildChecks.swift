import Control

/// Whether a node runs without optimisation. If no node answers, this program is the one that would be started.
enum BuildChecks {
    static func findings(_ evidence: Evidence) -> [Finding] {
        let nodes = evidence.activities.filter(\.activity.isQuickBuild).map(\.node)
        guard evidence.activities.isEmpty ? QuickBuild.isCurrent : !nodes.isEmpty else { return [] }
        return [
            Finding(
                .note, .versions, "quick_build", on: nodes.sorted(),
                "\(nodes.isEmpty ? "This program is" : "The node runs") \(QuickBuild.caveat).",
                next: "For an optimised binary, run: make build")
        ]
    }
}
