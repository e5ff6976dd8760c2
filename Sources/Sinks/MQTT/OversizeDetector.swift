import Dispatcher
import RowQueue

/// Before MQTT 5, a broker refuses a message that is too large by closing the connection, as it does for its own troubles.
/// This tells the two apart: a row is at fault if it is larger than all that the broker has taken, and has ended the connection
/// three times alone. Pure.
struct OversizeDetector {
    private static let strikesToRefuse = 3

    /// Bytes of topic and payload. Nil until the first row is confirmed.
    private var largestTaken: Int?
    /// Without a confirmed row to compare with, only one row is refused.
    private var hasRefused = false
    /// The rows that were alone in flight when a connection ended, and how often.
    private var strikes: [DeliveryID: Int] = [:]

    mutating func noteConfirmed(_ row: RowFrame) { largestTaken = max(largestTaken ?? 0, Self.size(of: row)) }

    /// - Parameter rows: those without a result when the broker closed the connection.
    /// - Returns: a `permanent` error if one of them is to be searched for, or is found.
    mutating func error(closedAt rows: [RowFrame]) -> ServerError? {
        guard let size = rows.map(Self.size).max(), size > largestTaken ?? (hasRefused ? .max : 0) else { return nil }
        if rows.count == 1 {
            if strikes.count >= 1024 { strikes = [:] }
            strikes[rows[0].id, default: 0] += 1
            guard strikes[rows[0].id] == Self.strikesToRefuse else { return nil }
            strikes[rows[0].id] = nil
            hasRefused = true
        }
        return ServerError(
            verdict: .permanent(reason: "the broker closes the connection at a message of \(size) bytes"),
            code: "MQTT connection closed",
            message: "The message is probably too large. With proto_ver v5, the broker can give its reason.")
    }

    private static func size(of row: RowFrame) -> Int { row.target.count + row.body.count }
}
