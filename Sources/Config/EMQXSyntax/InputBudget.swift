/// The limits of one import, over all files, includes and substitutions.
package final class InputBudget {
    package static let maxFileBytes = 16 << 20
    package static let maxArchiveBytes = 256 << 20
    package static let maxDepth = 64
    package static let maxIncludeDepth = 8

    private var values = 1_000_000
    private var bytes = 64 << 20

    package init() {}

    /// Counts one value and the bytes that were read or copied for it.
    package func take(bytes count: Int = 0, at place: Place) throws {
        values -= 1
        bytes -= count
        guard values < 0 || bytes < 0 else { return }
        throw ImportFailure(
            .inputLimit, "the input has more than \(values < 0 ? "1,000,000 values" : "64 MiB of text")",
            hint: "includes and substitutions count each time they are used", at: place)
    }

    package static func check(depth: Int, at place: Place) throws {
        guard depth > maxDepth else { return }
        throw ImportFailure(.inputLimit, "values are nested deeper than \(maxDepth) levels", hint: nil, at: place)
    }
}
