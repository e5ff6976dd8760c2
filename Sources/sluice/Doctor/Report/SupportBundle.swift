import Buffers
import ConfigSchema
import Control
import Glibc
import JSONTree

/// One JSON file for whoever helps with a problem.
///
/// It is built member by member, from numbers, the program's own words, and the ids and addresses that an operator has
/// chosen. No message is copied, since any may quote a row, a URL or a server. The nodes' parts are made in the same way.
struct SupportBundle {
    struct Summary: Encodable {
        let file: String
        let contents: [String]
        let excluded: [String]
        let missing: [String]
    }

    static let defaultName = "sluice-support.json"

    private static let maxBytes = 16 << 20
    /// Of each list.
    private static let maxEntries = 2000
    private static let contents = [
        "the codes of findings, verdicts, alarms and diagnostics", "the members with their versions and addresses",
        "the ids and files of rules, actions and listeners", "settings that are numbers, sizes or choices", "counters",
    ]
    private static let excluded = [
        "secrets, variables and all other texts of the settings, such as URLs and headers", "SQL and inline tests",
        "payloads, topics, clients and dead letters", "the texts of errors and alarms", "log output",
    ]

    private var root: JSONValue
    private var missing: [String] = []

    init(_ evidence: Evidence, _ report: DoctorReport) {
        let verdicts = evidence.health?.verdicts ?? []
        let listeners = evidence.installations.flatMap(\.installation.listeners).map(\.id)
        let sources = evidence.activities.flatMap(\.activity.sources).map(\.id)
        let ids = Set(verdicts.map(\.id) + listeners + sources + evidence.nodeNames)
        func id(_ subject: String?) -> JSONValue { JSONValue(text: subject.flatMap { ids.contains($0) ? $0 : nil }) }
        root = [
            "format": 1, "version": .string(sluiceVersion),
            "created_at": .string(Timestamp.rfc3339(milliseconds: WallClock.microseconds / 1000)),
            "status": .string(report.status), "checks": .object(report.checks.mapValues(JSONValue.string)),
            "contents": Self.texts(Self.contents), "excluded": Self.texts(Self.excluded),
            "cluster": evidence.cluster.map(Self.summary) ?? .null,
            "nodes": .object(Dictionary(evidence.nodes.map { ($0.node, Self.part($0)) }) { first, _ in first }),
        ]
        add("findings", report.findings + report.notes) {
            [
                "severity": .string($0.severity.rawValue), "check": .string($0.check.rawValue),
                "code": .string($0.code),
                "subject": id($0.subject), "nodes": Self.texts($0.nodes),
            ]
        }
        add("verdicts", verdicts) {
            [
                "kind": .string($0.kind.rawValue), "id": .string($0.id), "state": .string($0.health.state.rawValue),
                "reason": .string($0.health.reason), "dead_letters": Self.number($0.health.deadLetters),
            ]
        }
        add("alarms", evidence.alarms) {
            [
                "node": .string($0.node), "kind": .string($0.kind), "subject": id($0.subject),
                "since": .string($0.activateAt),
            ]
        }
        missing += report.findings.filter { !$0.unchecked.isEmpty }.map {
            "\($0.unchecked.map(\.title).joined(separator: ", ")) of \($0.nodes.listed) (\($0.code))"
        }
    }

    /// Creates the file for its owner alone. Blocks.
    func write(to path: String) throws(ControlError) -> Summary {
        let (bytes, missing) = fitted
        let descriptor = open(path, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0o600)
        guard descriptor >= 0 else {
            let (kind, reason): (ControlError.Kind, String) =
                errno == EEXIST ? (.alreadyExists, "it exists") : (.failed, String(cString: strerror(errno)))
            throw ControlError(kind, "cannot create \(path): \(reason)\nNext: name another file after --bundle")
        }
        defer { close(descriptor) }
        guard Console.write(bytes, to: descriptor), fsync(descriptor) == 0 else {
            let reason = String(cString: strerror(errno))
            unlink(path)
            throw ControlError(.failed, "cannot write \(path): \(reason)\nNext: name another file after --bundle")
        }
        return Summary(file: path, contents: Self.contents, excluded: Self.excluded, missing: missing)
    }

    /// Leaves out nodes' parts, the largest first, until the file is within its bound.
    private var fitted: (bytes: [UInt8], missing: [String]) {
        var (root, missing) = (root, missing)
        var bySize = (root["nodes"]?.members ?? [:]).map { ($0.key, $0.value.encoded().count) }.sorted { $0.1 < $1.1 }
        while true {
            root["missing"] = Self.texts(missing)
            let bytes = root.encoded(pretty: true) + "\n".utf8
            guard bytes.count > Self.maxBytes, let (node, _) = bySize.popLast() else { return (bytes, missing) }
            root["nodes"]?[node] = nil
            missing.append("the part of \(node), because a bundle has at most \(ByteSize(bytes: Self.maxBytes))")
        }
    }

    private mutating func add<Entry>(_ name: String, _ entries: [Entry], _ json: (Entry) -> JSONValue) {
        root[name] = .array(entries.prefix(Self.maxEntries).map(json))
        if entries.count > Self.maxEntries { missing.append("\(entries.count - Self.maxEntries) further \(name)") }
    }

    private static func summary(_ cluster: ClusterSummary) -> JSONValue {
        let members = (cluster.nodes ?? []).map { member -> JSONValue in
            let facts = member.facts
            return [
                "node": .string(member.node), "role": .string(member.role), "part": .string(member.part),
                "state": .string(member.state), "version": .string(member.version), "address": .string(member.address),
                "clients": number(member.clients), "sessions": number(member.sessions), "lag": number(member.lag),
                "rules_generation": number(member.rulesGeneration), "session_lag": number(facts?.sessionLag),
                "session_log": JSONValue(text: member.sessionLog?.part), "clock_skew_ms": number(facts?.clockSkewMs),
                "sync_ms": number(facts?.syncMs), "paused_ms": number(facts?.pausedMs),
                "faults": facts.map { texts($0.faults.map(\.kind)) } ?? .null,
                "missing_inbound": facts.map { texts($0.missingInbound) } ?? .null,
                "missing_outbound": facts.map { texts($0.missingOutbound) } ?? .null,
            ]
        }
        return [
            "quorum": cluster.quorum.map(JSONValue.boolean) ?? .null, "leader": JSONValue(text: cluster.leader),
            "feature_level": number(cluster.featureLevel), "epoch": number(cluster.epoch), "members": .array(members),
        ]
    }

    private static func part(_ facts: DoctorFacts) -> JSONValue {
        let diagnostics = facts.diagnostics.map { diagnostic -> JSONValue in
            [
                "code": JSONValue(text: diagnostic.code), "place": JSONValue(text: diagnostic.place),
                "error": .boolean(diagnostic.isError),
            ]
        }
        let own: JSONValue = [
            "version": JSONValue(text: facts.activity?.version), "state": JSONValue(text: facts.activity?.state),
            "disk_free": number(facts.installation?.diskFree), "disk_total": number(facts.installation?.diskTotal),
            "diagnostics": .array(diagnostics),
        ]
        return own.overlaid(by: facts.support ?? [:])
    }

    private static func texts(_ texts: [String]) -> JSONValue { .array(texts.map(JSONValue.string)) }
    private static func number(_ number: Int?) -> JSONValue { number.map(JSONValue.integer) ?? .null }
}
