import Buffers
import Synchronization

/// The candidate that a misspelt word most likely means, or nil when none is near. Case, `-` and `_` count little; one slip
/// per three letters is near, three at most.
package func didYouMean(_ word: String, _ candidates: some Sequence<String>) -> String? {
    guard word.utf8.count <= maxSuggestedBytes else { return nil }
    let wanted = foldedSpelling(word)
    let allowed = min(3, max(1, wanted.count / 3))
    var best: (name: String, distance: Int)?
    for candidate in candidates where candidate != word && candidate.utf8.count <= maxSuggestedBytes {
        let folded = foldedSpelling(candidate)
        guard abs(folded.count - wanted.count) <= allowed else { continue }
        let distance = editDistance(wanted, folded)
        // A word of which every letter changed is another word.
        guard distance <= allowed, distance < max(wanted.count, folded.count) else { continue }
        if best.map({ distance < $0.distance }) ?? true { best = (candidate, distance) }
    }
    return best?.name
}

private let maxSuggestedBytes = 128

/// Bounds the work of suggestions among names that the input itself defines, which would otherwise be quadratic.
package final class SuggestionBudget: Sendable {
    private let comparisonsLeft = Atomic(10_000)

    package init() {}

    /// As `didYouMean`; nil once the budget is spent. Of equally near candidates the first in the alphabet wins.
    package func nearest(to word: String, among candidates: @autoclosure () -> some Sequence<String>) -> String? {
        let left = comparisonsLeft.load(ordering: .relaxed)
        guard left > 0 else { return nil }
        let names = candidates().sorted().prefix(left)
        comparisonsLeft.subtract(max(names.count, 10), ordering: .relaxed)
        return didYouMean(word, names)
    }
}

private func foldedSpelling(_ word: String) -> [Character] {
    word.lowercased().map { $0 == "-" ? "_" : $0 }
}
