import Control

/// Applies each ``RuleBook`` with `sluice rules apply`, in order, and repeats the command until it succeeds.
final class RuleDeployer {
    /// A disabled rule whose SQL shows which book a node has.
    static let markerRule = "generation"

    /// The newest that has been submitted.
    private(set) var book = RuleBook()
    private unowned let world: World
    private var pending: [RuleBook] = []

    init(in world: World) { self.world = world }

    var isIdle: Bool { pending.isEmpty }

    func submit(_ next: RuleBook) {
        book = next
        pending.append(next)
        guard pending.count == 1 else { return }
        world.spawn { [self] () throws(Violation) in
            while let first = pending.first {
                try apply(first)
                pending.removeFirst()
            }
        }
    }

    private func apply(_ book: RuleBook) throws(Violation) {
        let marker = "  \(Self.markerRule): {enable: false, sql: 'SELECT \(book.generation) AS n FROM \"unused\"'}\n"
        let file = RuleOperations.File(path: "rules.yaml", text: book.text + "\n" + marker)
        try world.console.retry("the rules of generation \(book.generation) are applied", else: .noProgress) {
            () throws(ControlError) in
            try world.console.change(RuleOperations.apply, .init(files: [file], prune: true))
        }
    }
}
