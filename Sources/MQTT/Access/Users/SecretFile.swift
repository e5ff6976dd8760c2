internal import Buffers
import ConfigSchema
import Glibc

/// Files with credentials: readable by their owner alone, replaced whole or not at all. [CVE-2017-9868]
package enum SecretFile {
    /// Puts these bytes in the file's place; nobody else can read them at any time.
    package static func replace(_ path: String, with bytes: [UInt8]) throws(AccessFailure) {
        do throws(WholeFile.Failure) { try WholeFile.write(bytes, to: path) } catch {
            throw AccessFailure(
                "the file \(path) cannot be written: \(String(cString: strerror(error.code)))", .unavailable)
        }
    }

    /// A million users take some 200 MB.
    private static let limit = 1 << 30

    /// - Returns: the file's text as UTF-8, or nil if there is no such file.
    package static func read(_ path: String) throws(AccessFailure) -> [UInt8]? {
        do { return try TextDecoding.utf8(FileReading.contents(ofFile: path, limit: limit)) } catch {
            if (error as? FileReading.Failure)?.code == ENOENT { return nil }
            throw AccessFailure("the file \(path) cannot be read: \(error)")
        }
    }
}

/// How a table reads and replaces its file.
package struct TableFiles: Sendable {
    package static let system = TableFiles(read: SecretFile.read, replace: SecretFile.replace)

    /// Returns nil if there is no such file.
    let read: @Sendable (_ path: String) throws(AccessFailure) -> [UInt8]?
    let replace: @Sendable (_ path: String, _ bytes: [UInt8]) throws(AccessFailure) -> Void

    package init(
        read: @escaping @Sendable (String) throws(AccessFailure) -> [UInt8]?,
        replace: @escaping @Sendable (String, [UInt8]) throws(AccessFailure) -> Void
    ) {
        self.read = read
        self.replace = replace
    }
}

/// Why access control can't start or a change can't be made: one sentence without secrets.
package struct AccessFailure: Error, CustomStringConvertible, Equatable {
    package enum Kind: Sendable { case invalid, notFound, alreadyExists, readOnly, forbidden, unavailable }

    package let description: String
    package let kind: Kind

    package init(_ description: String, _ kind: Kind = .invalid) {
        self.description = description
        self.kind = kind
    }

    package static func noThread(_ code: Int32) -> AccessFailure {
        AccessFailure("cannot create a thread: \(String(cString: strerror(code)))")
    }
}
