import Glibc

/// Lists folders by their paths.
package enum FolderListing {
    /// The names in a folder, unsorted, without `.` and `..`. Blocks.
    /// - Returns: nil, with `errno`, if the folder cannot be opened.
    package static func names(in path: String) -> [String]? {
        guard let folder = opendir(path) else { return nil }
        defer { closedir(folder) }
        var names: [String] = []
        while let entry = readdir(folder) {
            // An entry may be shorter than its type, so the name is read in place.
            let start = UnsafeRawPointer(entry) + (MemoryLayout<dirent>.offset(of: \.d_name) ?? 0)
            let name = String(cString: start.assumingMemoryBound(to: CChar.self))
            if name != ".", name != ".." { names.append(name) }
        }
        return names
    }
}
