import Glibc

/// The short and the full form of a test. `make soak` and `make fuzz` select the full one with `SOAK=1`.
package enum TestSize {
    package static let isFull = getenv("SOAK").map { !["", "0"].contains(String(cString: $0)) } ?? false

    /// A number of rounds, seeds or bytes.
    package static func count<Count>(_ short: Count, full: Count) -> Count { isFull ? full : short }

    /// The short form has a fixed seed, so that its result depends on the code alone. `FUZZ_SEED` repeats a full run.
    package static var seed: UInt64 {
        getenv("FUZZ_SEED").flatMap { UInt64(String(cString: $0)) } ?? (isFull ? .random(in: .min ... .max) : 1)
    }
}
