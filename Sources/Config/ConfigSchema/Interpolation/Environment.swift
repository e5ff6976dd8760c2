import Glibc

/// What load-time references and overrides read: a value, so that tests depend on nothing.
package struct Environment: Sendable {
    package var variables: [String: String]
    /// The bytes of a file, nil when it cannot be read.
    package var readFile: @Sendable (String) -> [UInt8]?

    package init(variables: [String: String] = [:], readFile: @escaping @Sendable (String) -> [UInt8]? = { _ in nil }) {
        self.variables = variables
        self.readFile = readFile
    }

    /// The process's variables and the machine's files.
    package static func process() -> Environment {
        var variables: [String: String] = [:]
        var entry = environ
        while let pointer = entry.pointee {
            let text = String(cString: pointer)
            if let equals = text.firstIndex(of: "=") {
                variables[String(text[..<equals])] = String(text[text.index(after: equals)...])
            }
            entry += 1
        }
        return Environment(variables: variables) { FileReading.bytes(ofFile: $0) }
    }
}

/// Whole files without Foundation.
package enum FileReading {
    /// Why a file could not be read: an error number of the system.
    package struct Failure: Error, Equatable, CustomStringConvertible {
        package let code: Int32
        package var description: String { String(cString: strerror(code)) }
    }

    package static let standardLimit = 32 * 1024 * 1024

    /// Nil when the file cannot be read, is a directory, or has more than `limit` bytes.
    package static func bytes(ofFile path: String, limit: Int = standardLimit) -> [UInt8]? {
        do throws(Failure) { return try contents(ofFile: path, limit: limit) } catch { return nil }
    }

    /// - Throws: EFBIG for more than `limit` bytes.
    package static func contents(ofFile path: String, limit: Int = standardLimit) throws(Failure) -> [UInt8] {
        let descriptor = open(path, O_RDONLY | O_CLOEXEC)
        guard descriptor >= 0 else { throw Failure(code: errno) }
        defer { close(descriptor) }
        return try contents(of: descriptor, limit: limit)
    }

    /// Reads up to the end, also from a pipe or a socket.
    package static func contents(of descriptor: Int32, limit: Int) throws(Failure) -> [UInt8] {
        var result: [UInt8] = []
        var chunk = [UInt8](repeating: 0, count: 65536)
        while true {
            let count = read(descriptor, &chunk, chunk.count)
            if count < 0, errno == EINTR { continue }
            guard count >= 0 else { throw Failure(code: errno) }
            guard result.count + count <= limit else { throw Failure(code: EFBIG) }
            if count == 0 { return result }
            result += chunk[..<count]
        }
    }
}
