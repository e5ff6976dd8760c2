import Glibc

/// Why `sluice init` has written nothing, with the next step.
package struct SetupError: Error, CustomStringConvertible {
    package let description: String
    /// Whether the options are at fault, rather than a file or the machine.
    package let isUsage: Bool

    init(_ description: String, isUsage: Bool = false) {
        self.description = description
        self.isUsage = isUsage
    }

    static func usage(_ description: String) -> SetupError { SetupError(description, isUsage: true) }

    /// Of the calling thread's `errno`.
    static func system(_ verb: String, _ path: String, code: Int32 = errno) -> SetupError {
        SetupError("Cannot \(verb) \(path): \(String(cString: strerror(code))).")
    }
}
