package import Buffers
import RowQueue
package import RuleEngine

/// A result that a replay has computed on state of its own. [ADR-0053]
package struct ReplayedResult: Sendable {
    /// The columns and the id of a result's message.
    package typealias Original = (event: any EventColumns, id: String)
    /// Reads a ``line``, or returns nil if it cannot. The event is valid until the next call.
    package typealias LineReader = (Bytes, Arena) -> Original?

    /// A ``StateResult`` with a row.
    package let record: [UInt8]
    /// The archive's row of its message, for actions that can read the message; otherwise empty.
    package let line: [UInt8]
    /// Its rows' delivery ids derive from it.
    let key: DeliveryID

    /// - Parameters:
    ///   - replay: the replay's number.
    ///   - number: the result's position among all of the replay.
    package init(record: [UInt8], line: [UInt8], replay: UInt64, number: Int) {
        self.record = record
        self.line = line
        key = DeliveryID(high: replay, low: UInt64(truncatingIfNeeded: number))
    }
}
