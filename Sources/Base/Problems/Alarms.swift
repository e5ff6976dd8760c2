/// The catalogue of alarms. Each stored property of a group declares one, and nothing else lists them. [ADR-0061]
///
/// The manual and the dashboard are generated from it by `make alarms-page`.
package enum Alarms {
    package static let cluster = Cluster()
    package static let storage = Storage()
    package static let clients = Clients()
    package static let rules = Rules()
    package static let actions = Actions()
    package static let archives = Archives()

    /// The sections of the manual's table. Those whose alarms report lost data come first.
    package static var groups: [(title: String, kinds: [AlarmKind])] {
        let groups: [Any] = [cluster, storage, actions, clients, rules, archives]
        return groups.map { group in
            (
                "\(type(of: group))",
                Mirror(reflecting: group).children.compactMap { ($0.value as? any Declaration)?.kind }
            )
        }
    }

    /// The worst first, and within a severity in the order of their declarations.
    package static var all: [AlarmKind] {
        let kinds = groups.flatMap { $0.kinds }
        return AlarmKind.Severity.allCases.flatMap { severity in kinds.filter { $0.severity == severity } }
    }
}

/// An ``AlarmType``, whatever its arguments are.
private protocol Declaration {
    var kind: AlarmKind { get }
}

extension AlarmType: Declaration {}
