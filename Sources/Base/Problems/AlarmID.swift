/// Identifies an alarm on a node. Only this type knows how names are composed.
package struct AlarmID: Sendable, Hashable {
    /// The alarm of a listener's own authenticator begins with this, and not with its kind.
    private static let listenerScope = "listener"

    package let kind: AlarmKind
    /// The id of a node, a rule, an action or the like.
    package let subject: String?
    /// `disk_full`, `node_down:n3@host`, `rule_failing/alerts` or `listener:tcp:default:authentication:1:jwt`.
    package let name: String

    /// - Parameter listener: the one whose own authenticator is the subject.
    init(_ kind: AlarmKind, subject: String?, listener: String? = nil) {
        let name = kind.name + (subject.map { (kind.subject?.separator ?? ":") + $0 } ?? "")
        self.kind = kind
        self.subject = listener.map { "\($0):\(name)" } ?? subject
        self.name = listener.map { "\(Self.listenerScope):\($0):\(name)" } ?? name
    }

    /// For a name that an operator has typed or another node has sent.
    package init(name: String) {
        let head = String(name.prefix { $0 != ":" && $0 != "/" })
        kind = head == Self.listenerScope ? Alarms.clients.authentication.kind : .named(head)
        subject = head == name ? nil : String(name.dropFirst(head.count + 1))
        self.name = name
    }

    package static func == (one: AlarmID, other: AlarmID) -> Bool { one.name == other.name }

    package func hash(into hasher: inout Hasher) { hasher.combine(name) }
}
