/// The declaration of an alarm. Calling it with its arguments gives the ``Problem`` to raise.
package struct AlarmType<Arguments>: Sendable {
    package let kind: AlarmKind
    private let describe: @Sendable (Arguments) -> Wording

    /// See ``AlarmKind`` for the parameters. Give a `remedy` unless `describe` always gives a next step.
    init(
        _ name: String, _ severity: AlarmKind.Severity, _ area: Area, about subject: AlarmKind.Subject? = nil,
        title: AlarmKind.Translated, meaning: AlarmKind.Translated, quietMinutes: Int? = nil,
        remedy: String = AlarmKind.readDetails, describe: @escaping @Sendable (Arguments) -> Wording
    ) {
        kind = AlarmKind(
            name: name, severity: severity, area: area, subject: subject, title: title, meaning: meaning,
            quietMinutes: quietMinutes, remedy: remedy)
        self.describe = describe
    }

    package var name: String { kind.name }

    /// Of the only alarm of a kind that has no subject.
    package var id: AlarmID {
        assert(kind.subject == nil, "The alarm has no subject.")
        return AlarmID(kind, subject: nil)
    }

    package func id(of subject: String) -> AlarmID {
        assert(kind.subject != nil, "The alarm has a subject.")
        return AlarmID(kind, subject: subject)
    }

    package func callAsFunction(_ arguments: Arguments) -> Problem {
        let wording = describe(arguments)
        return Problem(
            id: AlarmID(kind, subject: wording.subject, listener: wording.listener), details: wording.details,
            cause: wording.cause, next: wording.next)
    }
}

/// What a declaration says about its arguments. See ``Problem`` and ``AlarmID`` for the members.
struct Wording {
    var subject: String?
    var listener: String?
    var details: [String: Problem.Detail] = [:]
    var cause: String
    var next: String?
}
