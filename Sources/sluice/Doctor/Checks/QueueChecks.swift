import Control

/// Notes the large queues. Alarms report those that need attention.
enum QueueChecks {
    private static let maxNotes = 5

    static func findings(_ evidence: Evidence) -> [Finding] {
        guard let list = evidence.queues else { return [] }
        return list.lines.prefix(maxNotes).enumerated().map { index, line in
            let queue = list.queues[index]
            return Finding(
                .note, .disk, "queue_large", about: queue.id, on: queue.node.map { [$0] } ?? [], "Queue of \(line)",
                next: "Compare it with the other queues and the free budget: sluice ctl queues list")
        }
    }
}
