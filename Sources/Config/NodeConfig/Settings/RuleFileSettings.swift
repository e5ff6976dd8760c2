import ConfigSchema

package struct RuleFileSettings: Sendable {
    package enum TestsOnLoad: String, Sendable, CaseIterable { case require, warn, off }
    /// Where rules come from: this node's files, or the cluster alone.
    package enum Source: String, Sendable, CaseIterable { case files, cluster }

    /// Files and directories, relative to the folder of the configuration file.
    package var paths: [String]
    /// True when nobody named them: a missing directory is no mistake then.
    package var pathsAreDefault: Bool
    package var source: Source
    package var testsOnLoad: TestsOnLoad
    /// Whether a node that starts with wrong files, on its last valid rules, is not ready until they are right.
    package var requiresValid: Bool
    package var ignoresSysMessages: Bool
    package var deadLetters: DeadLetterSettings

    init(root: KeySection) {
        let keys = root.group("rules", doc: "Where the rule files are.")
        paths = keys.declare(
            "paths", .list(.nonEmptyString), default: ["rules"], emqx: .absent, doc: "Files and directories.")
        pathsAreDefault = !keys.isSet("paths")
        source = keys.declare(
            "source", FieldType<Source>.choice, default: .files, emqx: .absent,
            doc:
                "`files`: this node's files are applied to the whole cluster when they change. `cluster`: this node reads no files; rules change through "
                + "`sluice rules apply` and other nodes' files.")
        testsOnLoad = keys.declare(
            "tests_on_load", FieldType<TestsOnLoad>.choice, default: .require, emqx: .absent,
            doc: "Whether inline tests must pass before rules are activated.")
        requiresValid = keys.declare(
            "require_valid", .bool, default: false, emqx: .absent,
            doc: "Whether a node that starts with invalid rule files, and runs the last valid rules, is not ready "
                + "(`/readyz`) until they are fixed. A node without such rules does not start in either case.")
        deadLetters = DeadLetterSettings(
            keys.group(
                "dead_letters", doc: "Limits for rows that could not be delivered, and messages on which a rule failed."
            ))

        let engine = root.group("rule_engine", doc: "How rules run.")
        ignoresSysMessages = engine.declare(
            "ignore_sys_message", .bool, default: true, doc: "Whether rules ignore `$SYS` messages.")
        engine.accept(
            UnsupportedField("jq_function_default_timeout", accepts: "10s"), UnsupportedField("rules"))
    }
}

/// Without these limits, dead letters stay until they are replayed or purged.
package struct DeadLetterSettings: Sendable {
    package var maxAge: Duration?
    package var maxBytes: Int?
    package var maxBytesPerRule: Int?

    package init() {}

    init(_ keys: KeySection) {
        maxAge = keys.declare(
            "max_age", .duration(.seconds(1) ... .seconds(3650 * 86_400)), emqx: .absent,
            doc: "Older dead letters are deleted and counted. By default, none expire.")
        maxBytes =
            keys.declare(
                "max_bytes", .byteSize(.kilobytes(64) ... .gigabytes(1024)), emqx: .absent,
                doc: "Maximum size on this node's disk. Above it, the oldest are deleted and counted. "
                    + "By default, they count against their action's share of the budget.")?.bytes
        maxBytesPerRule =
            keys.declare(
                "max_bytes_per_rule", .byteSize(.kilobytes(0) ... .gigabytes(1024)), emqx: .absent,
                doc: "Maximum size of the messages on which one rule has failed, apart from `max_bytes`. "
                    + "Above it, they are deleted and counted. With 0, none are kept. "
                    + "By default, they have a share of the budget.")?.bytes
    }
}
