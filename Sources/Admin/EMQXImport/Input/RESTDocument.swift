import EMQXSyntax

/// Puts the objects of EMQX's REST API, from responses or request bodies, where the configuration has them.
struct RESTDocument {
    let report: ReportBuilder
    private(set) var configuration = Setting.map()
    private var ruleIDs = UniqueNames()

    /// What a response adds to an object's configuration.
    private static let stateKeys = [
        "id", "type", "name", "namespace", "status", "status_reason", "node_status", "error", "metrics", "node_metrics",
        "running", "current_connections", "actions", "sources", "rules",
    ]
    private static let schemaTypes = ["avro", "protobuf", "json", "external_http"]
    private static let ruleStateKeys = ["id", "from", "created_at", "last_modified_at", "namespace", "action_details"]

    init(report: ReportBuilder) { self.report = report }

    /// Whether a document is an API object or a list of them, rather than a configuration.
    static func isOne(_ document: Setting) -> Bool {
        document.kind == .list || document["data"]?.kind == .list || document["sources"]?.kind == .list
            || ["sql", "mechanism", "type", "no_match", "ignore_sys_message", "failure_action"].contains {
                document[$0]?.isScalar == true
            }
    }

    mutating func add(_ document: Setting, file: InputFile) {
        if document["meta"]?["hasnext"]?.isTrue == true {
            report.add(
                "\(file.name), further pages", .leftOut,
                "The response says that more pages follow. Request it with ?limit=10000.", at: document.place)
        }
        let objects = document.kind == .list ? document.items : document["data"]?.items ?? [document]
        for object in objects { add(object: object, file: file) }
    }

    private mutating func add(object: Setting, file: InputFile) {
        var object = object
        let type = object["type"]?.text
        let name = object["name"]?.text ?? object["id"]?.text.split(separator: ":").last.map(String.init)
        if object["sql"] != nil, type == nil {
            addRule(object, file: file)
        } else if object["mechanism"] != nil {
            object["id"] = nil
            append(object, to: ["authentication"])
        } else if object["failure_action"] != nil {
            let isValidation = object["checks"] != nil
            append(
                object,
                to: isValidation
                    ? ["schema_validation", "validations"] : ["message_transformation", "transformations"])
        } else if let type, let name, Self.schemaTypes.contains(type) {
            object["name"] = nil
            configuration.merge(.nested(["schema_registry", "schemas", name], object))
        } else if let type, let name {
            addNamed(object, type: type, name: name)
        } else if type != nil {
            append(object, to: ["authorization", "sources"])
        } else if object["sources"] != nil || object["no_match"] != nil {
            configuration.merge(.nested(["authorization"], object))
        } else if object["ignore_sys_message"] != nil {
            configuration.merge(.nested(["rule_engine"], object))
        } else {
            report.add(
                "an object of \(file.name)", .leftOut,
                "It is not a rule, connector, action, bridge, schema, validation, transformation, listener, authenticator or authorization source.",
                at: object.place)
        }
    }

    private mutating func append(_ object: Setting, to path: [String]) {
        let earlier = path.reduce(Optional(configuration)) { $0?[$1] }?.items ?? []
        configuration.merge(.nested(path, Setting(.list, items: earlier + [object], at: object.place)))
    }

    private mutating func addRule(_ object: Setting, file: InputFile) {
        var rule = object
        for key in Self.ruleStateKeys { rule[key] = nil }
        let given = object["id"]?.unlessBlank?.text
        let stem = object["name"]?.unlessBlank?.text ?? String(file.name.prefix { $0 != "." })
        let id = given ?? ruleIDs.make(from: stem)
        ruleIDs.reserve(id)
        if given == nil {
            report.add("rule_engine.rules.\(id)", .changed, "It had no id, and is named \(id).", at: object.place)
        }
        configuration.merge(.nested(["rule_engine", "rules", id], rule))
    }

    /// The API answers with an action's `retain`, but a request may leave it out.
    private static func isSource(_ object: Setting) -> Bool {
        let (parameters, topic) = (object["parameters"], object["parameters"]?["topic"]?.text ?? "")
        guard parameters?["retain"] == nil, parameters?["payload"] == nil, !topic.contains("${") else { return false }
        return object["status"] != nil || parameters?["no_local"] != nil || topic.contains { "+#".contains($0) }
    }

    /// A bridge has a connector's keys and an action's.
    private static func isBridge(_ object: Setting, type: String) -> Bool {
        type == "webhook" || IntegrationType(type)?.selector != nil
            || ["method", "sql", "kafka", "ingress", "egress", "local_topic"].contains { object[$0] != nil }
    }

    private mutating func addNamed(_ object: Setting, type: String, name: String) {
        let root =
            if object["bind"] != nil {
                "listeners"
            } else if object["connector"] != nil {
                type == "mqtt" && Self.isSource(object) ? "sources" : "actions"
            } else if Self.isBridge(object, type: type) {
                "bridges"
            } else {
                "connectors"
            }
        guard root != "listeners" || object["node_status"] == nil else {
            return report.add(
                "GET /listeners: \(type):\(name)", .leftOut,
                "The list omits a listener's access and TLS options. Import GET /listeners/\(type):\(name) instead.",
                at: object.place)
        }
        var object = object
        for key in Self.stateKeys { object[key] = nil }
        configuration.merge(.nested([root, type, name], object))
    }
}
