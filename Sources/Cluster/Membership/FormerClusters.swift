import Glibc
import Storage

/// What a node has set aside: `cluster.20261125-030911` beside `cluster`, with `-2` and so on behind it for more of one second.
package enum FormerClusters {
    /// Enough to go back behind some attempts to join and leave.
    package static let kept = 5

    /// All but the newest of the folders that are among these names.
    /// - Parameter latest: the one that was made now, whatever the clock has said before.
    package static func superseded(_ names: [String], latest: String) -> [String] {
        let found = names.compactMap { name in name == latest ? nil : order(name).map { (name: name, order: $0) } }
        return found.sorted { $0.order < $1.order }.dropLast(kept - 1).map(\.name)
    }

    /// Date, time, and number within the second; nil for another file.
    private static func order(_ name: String) -> (Int, Int, Int)? {
        let prefix = "cluster."
        guard name.hasPrefix(prefix) else { return nil }
        let parts = name.dropFirst(prefix.count).split(separator: "-", omittingEmptySubsequences: false)
        guard (2...3).contains(parts.count), parts[0].count == 8, parts[1].count == 6 else { return nil }
        let numbers = parts.compactMap { $0.utf8.allSatisfy { (0x30...0x39).contains($0) } ? Int($0) : nil }
        return numbers.count == parts.count ? (numbers[0], numbers[1], numbers.count == 3 ? numbers[2] : 1) : nil
    }

    /// Blocks on files.
    static func removeSuperseded(by latest: String, in directory: String, files: any FileOperations)
        throws(StorageError)
    {
        guard let names = files.list(directory) else {
            throw .failed(operation: "opendir", path: directory, errno: EIO)
        }
        for name in superseded(names, latest: latest) { try remove("\(directory)/\(name)", files) }
    }

    /// Does not follow symbolic links: only a directory refuses its removal as not empty.
    private static func remove(_ path: String, _ files: any FileOperations) throws(StorageError) {
        guard case let result = files.remove(path), result != 0 else { return }
        guard result == -Int(ENOTEMPTY) else { return try files.check(result, "remove", path) }
        for name in files.list(path) ?? [] { try remove("\(path)/\(name)", files) }
        try files.check(files.remove(path), "remove", path)
    }
}
