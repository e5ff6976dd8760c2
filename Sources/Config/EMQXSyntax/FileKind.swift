import Glibc

/// What a path of this machine names.
package enum FileKind {
    /// Also a file that cannot be read, such as a dangling link.
    case file
    /// A folder that can be searched.
    case folder

    /// Nil if nothing is seen there.
    package init?(of path: String) {
        var status = stat()
        guard lstat(path, &status) == 0 else { return nil }
        self = access(path + "/.", X_OK) == 0 ? .folder : .file
    }
}
