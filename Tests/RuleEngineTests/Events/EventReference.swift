@testable import RuleEngine

/// `docs/reference/events.md`, made of the declarations.
enum EventReference {
    static var markdown: String {
        var text = introduction
        for declaration in EventDeclaration.all { text += section(declaration) }
        return text
    }

    private static var introduction: String {
        """
        # Events

        <!-- Generated from the declarations in Sources/RuleEngine/Events by `UPDATE_DOCS=1 swift test --filter EventReference`. -->

        A rule listens to publishes by a topic filter, and to other broker activity by event name:

        ```sql
        SELECT clientid, reason FROM "$events/client_disconnected" WHERE reason != 'normal'
        ```

        An event that no rule listens to is not generated. The names and columns are EMQX's, except
        [`message.queued`](../guide/durability.md#offline-subscribers), which EMQX lacks; both spellings of a name are equivalent.

        * **Wildcards** select every event with a matching spelling: `$events/#` is every event, `$events/session/+` both session
          events, `$events/+` all that have a one-level spelling. They never match publishes. EMQX supports them since 5.10.
        * **Refused**, each with its own message (`SQL103`, `SQL104`): unknown event names, sources other than MQTT, and
          `$events/message_publish` (publishes are selected by topic).
        * The [connection events](../guide/webhook-recipes.md#online-status) of a client are in the order of its connections, on whichever nodes.
        * `$SYS/…` messages trigger no message event while `rule_engine.ignore_sys_message` is true, the default.
        * A column of the kind *word* is text; [version 1](rule-version-1.md#values) treats it differently in `IN` and `is_str`. A column
          marked *may be missing* is NULL in some events. Properties are objects keyed by their MQTT names, such as
          `Message-Expiry-Interval`; `User-Property` is always present, `User-Property-Pairs` only if there are any.


        """ + overview + "\nEvery event has these columns:\n\n" + table(EventDeclaration.common)
    }

    private static var overview: String {
        var text = "| event | FROM | |\n| --- | --- | --- |\n"
        for declaration in EventDeclaration.all {
            let names = declaration.topics.map { "`\($0)`" }.joined(separator: "<br>")
            text += "| [\(declaration.event.rawValue)](#\(anchor(declaration))) | "
            text +=
                "\(names.isEmpty ? declaration.selector.replacing("<", with: "\\<") : names) | \(declaration.doc) |\n"
        }
        return text
    }

    private static func section(_ declaration: EventDeclaration) -> String {
        var text = "\n## \(declaration.event.rawValue)\n\n\(declaration.doc)\n\n"
        text += table(Array(declaration.columns.dropFirst(EventDeclaration.common.count)))
        for (column, words) in declaration.words {
            text += "\n`\(column)`: " + words.map { "`\($0)`" }.joined(separator: ", ")
            text += column == "reason" || column == "reason_code" ? ", …\n" : "\n"
        }
        return text
    }

    private static func table(_ columns: [EventColumn]) -> String {
        var text = "| column | kind | |\n| --- | --- | --- |\n"
        for column in columns {
            text += "| `\(column.name)` | \(column.kind.rawValue) | \(column.doc)"
            text += column.isOptional ? " May be missing. |\n" : " |\n"
        }
        return text
    }

    /// As GitHub makes them of headings.
    private static func anchor(_ declaration: EventDeclaration) -> String {
        declaration.event.rawValue.filter { $0 != "." }
    }
}
