internal import Glibc

/// Returns the absolute path without links, or nil if the file does not exist.
package func realPath(_ path: String) -> String? {
    guard let real = realpath(path, nil) else { return nil }
    defer { free(real) }
    return String(cString: real)
}
