import EMQXSyntax

/// Where EMQX's defaults for databases, Kafka and MQTT differ from Sluice's.
enum ServerOptions {
    private static let defaultSQL =
        "insert into t_mqtt_msg(msgid, topic, qos, payload, arrived) "
        + "values (${id}, ${topic}, ${qos}, ${payload}, TO_TIMESTAMP((${timestamp} :: bigint)/1000))"

    static func simplify(connector: inout Setting, type: String, _ draft: Draft) {
        if type == "mqtt", let timeout = Draft.asDuration(connector["connect_timeout"], unit: "s") {
            connector["connect_timeout"] = timeout
        }
        if connector["server"]?.text.hasPrefix("mqtts://") == true { connector["ssl"]?["enable"] = .flag(true) }
        DatabaseOptions.simplify(connection: &connector, type: type, draft)
        if var parameters = connector["parameters"] {
            DatabaseOptions.simplify(connection: &parameters, type: type, draft)
            connector["parameters"] = parameters
        }
        HTTPOptions.simplifyOptionalTLS(&connector, draft)
        if type == "mqtt", let tls = connector["ssl"], tls["server_name_indication"]?.text == "disable",
            tls["verify"]?.text != "verify_none"
        {
            draft.changes.append(
                "The certificate must name the host. If it has another name, set ssl.server_name_indication to that.")
        }
        if type == "mqtt", ["v3", "v4"].contains(connector["proto_ver"]?.text) { draft.risks.append(.unseenRefusals) }
        if connector["authentication"]?.text == "none" { connector["authentication"] = nil }
    }

    static func simplify(action: inout Setting, type: String, _ draft: Draft) {
        let batchSize = action["resource_opts"]?["batch_size"]
        if type == "pgsql", let size = batchSize, size.text == "1" {
            _ = action["resource_opts"]?.take("batch_size")
            action["batch"] = .map(["max_messages": size])
            draft.changes.append(
                "resource_opts.batch_size is batch.max_messages, so each row is a transaction. Remove it for more rows per second."
            )
        }
        // EMQX's batches are those of one of its 16 workers.
        for key in ["batch_size", "batch_time"] where action["resource_opts"]?.take(key) != nil {
            draft.keysWithoutEffect.append("resource_opts.\(key)")
        }
        var parameters = action.take("parameters") ?? action.take("kafka") ?? .map()
        switch type {
        case "pgsql": parameters["sql"] = parameters["sql"] ?? .text(defaultSQL)
        case "mysql":
            if parameters.take("undefined_vars_as_null")?.isTrue != true, Int(batchSize?.text ?? "") ?? 1 > 1 {
                draft.changes.append("A missing value is NULL. EMQX's batches store the text 'undefined'.")
            }
            if parameters["sql"]?.text.contains(/(?i)\b(?:insert|update)\s+(?:\w+_priority\s+)?ignore\b/) == true {
                draft.changes.append(
                    "IGNORE skips duplicates, but a value that does not fit its column makes a dead letter. "
                        + "With EMQX, the server adjusts the value and stores the row.")
            }
        // EMQX copies it from the connector.
        case "redis": parameters["redis_type"] = nil
        case "kafka_producer":
            parameters["partition_strategy"] = parameters["partition_strategy"] ?? .text("random")
            if parameters["partition_strategy"]?.text == "key_dispatch" {
                draft.changes.append("Keys are hashed as in Java clients, so a key may move to another partition.")
            }
        default: break
        }
        action["parameters"] = parameters
    }

    static func simplify(source: inout Setting, connector: Setting?, _ draft: Draft) {
        if source["parameters"]?["qos"]?.text == "2" {
            source["parameters"]?["qos"] = nil
            draft.changes.append("It subscribes at QoS 1.")
        }
        guard connector?["clean_start"]?.isTrue != true else {
            return draft.changes.append(
                "Its connector has clean_start, so messages are lost while it reconnects. Remove that key.")
        }
        draft.changes.append("It has a persistent session on the other broker.")
    }
}
