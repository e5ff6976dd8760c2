package import Problems

/// A problem that a person should look at, for as long as it lasts. [EMQX: alarms]
package struct Alarm: Sendable, Equatable {
    /// At most one alarm of an id is active.
    package internal(set) var problem: Problem
    /// Microseconds since 1970.
    package let activatedAt: Int64
    /// Microseconds since 1970; nil while it is active.
    package internal(set) var deactivatedAt: Int64?

    package var id: AlarmID { problem.id }
    package var name: String { problem.id.name }
    package var details: [String: Problem.Detail] { problem.details }
    package var message: String { problem.message }
    package var isActive: Bool { deactivatedAt == nil }

    /// Milliseconds that it has lasted.
    package func duration(now: Int64) -> Int64 { max(0, ((deactivatedAt ?? now) - activatedAt) / 1000) }
}
