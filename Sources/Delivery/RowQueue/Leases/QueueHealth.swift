import Buffers
package import Problems

/// How a queue's deliveries are going, as its worker sees it.
package struct QueueHealth: Sendable, Equatable {
    package enum Connection: Sendable, Equatable {
        case connecting
        case connected
        case disconnected(reason: String)
        case stopped

        package var name: String {
            switch self {
            case .connecting: "connecting"
            case .connected: "connected"
            case .disconnected: "disconnected"
            case .stopped: "stopped"
            }
        }

        package var reason: String? { if case .disconnected(let reason) = self { reason } else { nil } }
    }

    /// What raises an alarm.
    package struct Problem: Sendable, Hashable {
        package let kind: AlarmKind
        /// A few words, for lists.
        package let flag: String
        package let message: String

        fileprivate init(kind: AlarmKind, flag: String, message: String) {
            self.kind = kind
            self.flag = flag
            self.message = message
        }

        package init<Arguments>(_ alarm: AlarmType<Arguments>, _ arguments: Arguments, flag: String) {
            self.init(kind: alarm.kind, flag: flag, message: alarm(arguments).message)
        }
    }

    /// What keeps queued rows from being sent faster.
    package enum Limiter: String, Sendable {
        case order, receiver, breaker, pause, conflicts
        case rateLimit = "rate_limit"
        case batchSize = "batch_size"
    }

    package var connection = Connection.connecting
    package var problems: [Problem] = []
    package var limiter: Limiter?
    /// The rows that the worker has, on disk and in memory, and those of them that no log has.
    package var bytes = 0
    package var memoryRows = 0
    /// In whole seconds.
    package var oldestAge: Int?
    /// `on_full` refuses publishers, or asks them to wait.
    package var isFull = false
    /// Its requests get no response.
    package var isUnreachable = false
    /// It has had rows in the last minute.
    package var isBusy = false
    /// The rows that have failed permanently since the last one was delivered.
    package var refusedRows = 0
    /// The cause, while a failure that affects all rows pauses the deliveries.
    package var faultPause: String?
    /// It has found rows that belong to no single partition.
    var needsOneSender = false

    package init() {}

    /// That of two senders together. A failure of either shows.
    func merged(with other: QueueHealth) -> QueueHealth {
        var sum = self
        if connection.reason == nil, other.connection != .connecting { sum.connection = other.connection }
        sum.problems += other.problems.filter { problem in !problems.contains { $0.kind == problem.kind } }
        sum.limiter = limiter ?? other.limiter
        sum.bytes += other.bytes
        sum.oldestAge = [oldestAge, other.oldestAge].compactMap(\.self).max()
        sum.isFull = isFull || other.isFull
        sum.refusedRows = max(refusedRows, other.refusedRows)
        sum.faultPause = faultPause ?? other.faultPause
        return sum
    }

    func append(to buffer: OutputBuffer) {
        for text in [connection.name, connection.reason ?? "", limiter?.rawValue ?? ""] { buffer.append(counted: text) }
        buffer.append(list: problems) {
            for text in [$0.kind.name, $0.flag, $0.message] { buffer.append(counted: text) }
        }
        for number in [bytes, oldestAge ?? -1] { buffer.append(littleEndian: Int64(number)) }
        for flag in [isFull, isUnreachable, isBusy] { buffer.append(flag: flag) }
        buffer.append(littleEndian: Int64(refusedRows))
        buffer.append(counted: faultPause ?? "")
        buffer.append(flag: needsOneSender)
    }

    init(_ input: inout StoredReader) {
        let state = input.text()
        let reason = input.text()
        connection = [.connected, .disconnected(reason: reason), .stopped].first { $0.name == state } ?? .connecting
        limiter = Limiter(rawValue: input.text())
        problems = input.list { Problem(kind: .named($0.text()), flag: $0.text(), message: $0.text()) }
        bytes = input.integer()
        let age = input.integer(Int.self)
        oldestAge = age < 0 ? nil : age
        for flag in [\Self.isFull, \.isUnreachable, \.isBusy] { self[keyPath: flag] = input.flag() }
        refusedRows = input.integer()
        let cause = input.text()
        faultPause = cause.isEmpty ? nil : cause
        needsOneSender = input.flag()
    }
}
