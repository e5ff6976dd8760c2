import Glibc

/// The seeds that fail because of a known fault of the product. Each line of the file is `SEED CHECK DESCRIPTION`, or a
/// comment that begins with `#`.
struct KnownFailures {
    struct Entry {
        let seed: UInt64
        let check: Check
        let description: String

        /// The description names the fault, and is not the text that `--update` wrote.
        var isReviewed: Bool { !description.hasPrefix(KnownFailures.unreviewedMark) }
    }

    private static let unreviewedMark = "UNREVIEWED"

    private(set) var entries: [Entry] = []
    private var comments: [String] = []

    init() {}

    init(path: String) throws(RunnerError) {
        let lines = try TextLine.read(path)
        comments = lines.filter(\.isComment).map { $0.words.joined(separator: " ") }
        for line in lines where !line.isComment {
            let words = line.words
            guard words.count >= 3, let seed = UInt64(words[0]) else {
                throw RunnerError("\(path):\(line.number): expected a seed, a check and a description.")
            }
            guard let check = Check(rawValue: words[1]) else {
                throw RunnerError("\(path):\(line.number): there is no check \(words[1]).")
            }
            entries.append(Entry(seed: seed, check: check, description: words[2...].joined(separator: " ")))
        }
    }

    func entry(seed: UInt64, check: Check) -> Entry? { entries.first { $0.seed == seed && $0.check == check } }

    /// Replaces a seed's entries. A failure that was listed keeps its description.
    mutating func update(seed: UInt64, to failures: [Outcome.Failure]) {
        let updated = failures.map {
            entry(seed: seed, check: $0.check)
                ?? Entry(seed: seed, check: $0.check, description: "\(Self.unreviewedMark) \($0.detail)")
        }
        entries = entries.filter { $0.seed != seed } + updated
    }

    func write(to path: String) throws(RunnerError) {
        let lines = entries.sorted { ($0.seed, $0.check.rawValue) < ($1.seed, $1.check.rawValue) }
            .map { "\($0.seed) \($0.check.rawValue) \($0.description)" }
        let text = (comments + lines).map { $0 + "\n" }.joined()
        guard let file = fopen(path, "w"), fputs(text, file) >= 0, fclose(file) == 0 else {
            throw RunnerError(failed: "write \(path)")
        }
    }
}
