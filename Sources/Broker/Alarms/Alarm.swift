/// Something that a person should look at, for as long as it lasts. [EMQX: alarms]
package struct Alarm: Sendable, Equatable {
    package enum Detail: Sendable, Equatable {
        case text(String)
        case integer(Int)
        case list([String])
    }

    /// What it is about; at most one alarm of a name is active.
    package let name: String
    package internal(set) var details: [String: Detail]
    /// One sentence for people.
    package internal(set) var message: String
    /// Microseconds since 1970.
    package let activatedAt: Int64
    /// Microseconds since 1970; nil while it is active.
    package internal(set) var deactivatedAt: Int64?

    package var isActive: Bool { deactivatedAt == nil }

    /// Milliseconds that it has lasted.
    package func duration(now: Int64) -> Int64 { max(0, ((deactivatedAt ?? now) - activatedAt) / 1000) }
}
