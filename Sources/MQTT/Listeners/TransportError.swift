import Glibc

/// A system call that failed.
package struct TransportError: Error, CustomStringConvertible {
    let call: String
    package let code: Int32

    init(_ call: String, _ code: Int32) {
        self.call = call
        self.code = code
    }

    package static func noThread(_ code: Int32) -> TransportError { TransportError("pthread_create", code) }

    package var description: String { "\(call): \(String(cString: strerror(code)))" }
}
