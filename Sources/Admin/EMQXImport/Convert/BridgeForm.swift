import EMQXSyntax

/// A bridge of EMQX 5.0 to 5.4, taken apart into the objects of later versions, all with its name.
struct BridgeForm {
    private(set) var connector: Setting
    private(set) var action: Setting?
    private(set) var source: Setting?

    init(_ bridge: Setting, type: IntegrationType, name: String) {
        connector = bridge
        var action = Setting.map(["connector": .text(name), "parameters": .map()])
        for key in ["enable", "local_topic", "resource_opts"] { action[key] = connector.take(key) }
        switch type.name {
        case "http":
            for key in ["method", "path", "body", "max_retries"] { action["parameters"]?[key] = connector.take(key) }
            if let timeout = connector.take("request_timeout") { action["timeout"] = .map(["total": timeout]) }
        case "kafka_producer":
            let producer = connector.take("producer")
            action["parameters"] = connector.take("kafka") ?? connector.take("parameters") ?? producer?["kafka"]
            action["local_topic"] = action["local_topic"] ?? producer?["mqtt"]?["topic"]
        case "mqtt":
            if let ingress = connector.take("ingress")?.unlessBlank {
                source = .map([
                    "connector": .text(name), "enable": action["enable"], "parameters": ingress["remote"],
                    "local": ingress["local"],
                ])
            }
            guard let egress = connector.take("egress")?.unlessBlank else { return }
            action["parameters"] = egress["remote"]
            action["local_topic"] = egress["local"]?["topic"]
        default:
            if let selector = type.selector { connector[selector.key] = .text(selector.value) }
            var parameters = Setting.map()
            for key in connector.keys {
                if type.isActionParameter(key) { action["parameters"]?[key] = connector.take(key) }
                if type.isConnectorParameter(key) { parameters[key] = connector.take(key) }
            }
            if !parameters.keys.isEmpty { connector["parameters"] = parameters }
        }
        self.action = action
    }
}
