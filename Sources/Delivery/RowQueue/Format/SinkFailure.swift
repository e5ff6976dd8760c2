import Glibc

/// Why a sink or its queue cannot do what was asked.
package struct SinkFailure: Error, Sendable, Equatable {
    package let reason: String

    package init(_ reason: String) { self.reason = reason }

    package static func noThread(_ code: Int32) -> SinkFailure {
        SinkFailure("cannot create a thread: \(errorText(code))")
    }
}

/// The system's text for an error number.
package func errorText(_ number: Int32) -> String { String(cString: strerror(number)) }
