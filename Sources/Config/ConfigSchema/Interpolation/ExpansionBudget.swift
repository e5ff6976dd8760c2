import Synchronization

/// Bounds the text that references and defaults add in one load, over all of its files.
package final class ExpansionBudget: Sendable {
    package static let maxBytes = 32 * 1024 * 1024
    /// What a value counts besides its text.
    private static let bytesPerNode = 16

    private let spent = Atomic(0)

    package init() {}

    /// Once it is, it stays so.
    package var isExceeded: Bool { spent.load(ordering: .relaxed) > Self.maxBytes }

    /// - Returns: whether the bytes may be added.
    func take(bytes: Int) -> Bool { spent.add(bytes, ordering: .relaxed).newValue <= Self.maxBytes }

    /// - Returns: whether a copy of the tree may be added.
    package func take(copyOf node: YAMLNode) -> Bool { !isExceeded && take(bytes: Self.size(node)) }

    /// The error of a value that does not fit.
    package static func problem(at node: YAMLNode) -> ConfigProblem {
        node.problem(
            .limit, "references and defaults expand to more than \(maxBytes) bytes in total",
            hint: "shorten the variables, files or defaults that are used many times")
    }

    private static func size(_ node: YAMLNode) -> Int {
        switch node.content {
        case .scalar(let text): bytesPerNode + text.utf8.count
        case .sequence(let items): items.reduce(bytesPerNode) { $0 + size($1) }
        case .mapping(let entries): entries.reduce(bytesPerNode) { $0 + $1.name.utf8.count + size($1.value) }
        }
    }
}
