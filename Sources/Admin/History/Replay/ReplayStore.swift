import Control
import Storage

/// The folder `replays` of a node: `<id>.json` is a ``ReplayProgress``, and `<id>.<generation>.state` a ``BackfillFile``.
/// Only the thread that runs a job writes its files.
struct ReplayStore: Sendable {
    private static let suffix = ".json"

    let files: any FileOperations
    private let directory: String

    init(dataDirectory: String, files: any FileOperations) {
        self.files = files
        directory = dataDirectory + "/replays"
    }

    /// The ids of the saved jobs.
    var ids: [String] {
        (files.list(directory) ?? []).filter { $0.hasSuffix(Self.suffix) }.map {
            String($0.dropLast(Self.suffix.count))
        }
    }

    func load(_ id: String) throws -> ReplayProgress {
        let progress = try ControlJSON.decode(ReplayProgress.self, from: files.readFile(path(of: id)) ?? [])
        guard progress.record.id == id else { throw ControlError(.rejected, "the file belongs to another replay") }
        return progress
    }

    func save(_ progress: ReplayProgress) throws(ControlError) {
        let bytes = try ControlJSON.encode(progress)
        do {
            try files.makeDirectories(directory)
            try files.replaceFile(path(of: progress.record.id), with: bytes)
        } catch { throw ControlError(.unavailable, "cannot save the replay's progress: \(error)") }
    }

    func statePath(of id: String, generation: Int) -> String { "\(directory)/\(id).\(generation).state" }

    func removeStates(of id: String, except generation: Int? = nil) throws(StorageError) {
        let kept = generation.map { "\(id).\($0).state" }
        for name in files.list(directory) ?? [] where name.hasPrefix(id + ".") && name.hasSuffix(".state") {
            if name != kept { try files.removeFile("\(directory)/\(name)") }
        }
    }

    func remove(_ id: String) throws(StorageError) {
        try removeStates(of: id)
        try files.removeFile(path(of: id))
    }

    private func path(of id: String) -> String { "\(directory)/\(id)\(Self.suffix)" }
}
