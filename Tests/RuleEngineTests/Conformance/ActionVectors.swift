import Buffers
import RowQueue
import RuleEngine
import Sinks

/// The cases of templates and actions: each function says what is wrong with a case, empty when nothing is.
enum ActionVectors {
    static func template(_ bench: Workbench, _ vector: Value) throws -> String {
        let template = vector.at("template")
        let compiled =
            switch vector.at("mode").string {
            case "payload": Template.compile(template.string, mode: .payload)
            case "body": template.kind == .null ? Template.wholeRow : Template.compile(template.string, mode: .body)
            default: Template.compile(template.string)
            }
        let context = TemplateContext(arena: bench.arena)
        let rendered = try compiled.bytes(row: try bench.material(vector.at("context")), context: context)
        let matches = try bench.matches(rendered, vector.at("expect").at("string"))
        return matches ? "" : "\(template.string) gave \(String(decoding: rendered, as: UTF8.self))"
    }

    static func republish(_ bench: Workbench, _ vector: Value) throws -> String {
        let action = RepublishAction(try arguments(vector.at("republish"), bench), ruleID: "rule1")
        let environment = try bench.material(vector.at("env"))
        var event = RepublishEvent()
        // The vectors have no causing message, and EMQX takes a missing QoS for 0.
        event.qos = 0
        event.flags = environment.at("flags")
        event.publishProperties = environment.at("pub_props")
        let by = environment.at("headers").at("republish_by")
        event.republishedBy = by.isPresent ? by.string : nil
        let message = try action.message(
            row: try bench.material(vector.at("row")), event: event, context: TemplateContext(arena: bench.arena))
        return try difference(message, vector.at("expect").at("publish"), bench)
    }

    static func request(_ bench: Workbench, _ vector: Value) throws -> String {
        let (connector, action) = (vector.at("http").at("connector"), vector.at("http").at("action"))
        var settings = WebhookSettings(url: origin + connector.at("path").string)
        guard let method = HTTPMethod(rawValue: action.at("method").string.lowercased()) else { return "method" }
        settings.method = method
        settings.path = action.at("path").string
        settings.headers = headers(connector) + headers(action)
        settings.body = action.at("body").isPresent ? .text(action.at("body").string) : .row
        settings.ruleVersion = .unversioned
        let request = try RenderedRequest.make(settings, row: try bench.material(vector.at("row")), bench)
        if vector.at("expect").at("error").isPresent { return "gave a request" }
        return try difference(request, vector.at("expect").at("request"), bench)
    }

    static func result(_ bench: Workbench, _ vector: Value) -> String {
        let input = vector.at("http_result")
        let outcome: String
        if input.at("status").isPresent {
            var policy = HTTPRetryPolicy()
            // EMQX tries only 429 and 503 again. [EMQX rule-sql: http action]
            policy.retried = HTTPStatusSet([429...429, 503...503])
            policy.onUnauthorized = .fail
            outcome = policy.outcome(ofStatus: input.at("status").integer).rawValue
        } else {
            let reason = input.at("error").isPresent ? input.at("error").string : input.at("shutdown").string
            outcome = ["econnrefused", "timeout", "closed", "normal"].contains(reason) ? "recoverable" : "other_error"
        }
        return outcome == vector.at("expect").at("class").string ? "" : "gave \(outcome)"
    }
}

extension ActionVectors {
    private static func arguments(_ input: Value, _ bench: Workbench) throws -> RepublishArguments {
        var arguments = RepublishArguments(topic: input.at("topic").string)
        if input.at("payload").isPresent { arguments.payload = input.at("payload").string }
        if input.at("user_properties").isPresent { arguments.userProperties = input.at("user_properties").string }
        if let qos = argument(input.at("qos")) { arguments.qos = qos }
        if let retain = argument(input.at("retain")) { arguments.retain = retain }
        if let direct = argument(input.at("direct_dispatch")) { arguments.directDispatch = direct }
        arguments.mqttProperties = try input.at("mqtt_properties").members.map {
            (String(decoding: $0.key, as: UTF8.self), try bench.text($0.value))
        }
        return arguments
    }

    private static func argument(_ value: Value) -> RepublishArguments.Argument? {
        switch value.kind {
        case .integer: .integer(value.integer)
        case .boolean: .boolean(value.isTrue)
        case .string: .template(value.string)
        default: nil
        }
    }

    private static func difference(_ message: RepublishedMessage?, _ expected: Value, _ bench: Workbench) throws
        -> String
    {
        guard let message else { return expected.kind == .null ? "" : "published nothing" }
        if try !bench.matches(message.payload, expected.at("payload")) { return "payload" }
        if String(decoding: message.topic, as: UTF8.self) != expected.at("topic").string { return "topic" }
        if Int(message.qos) != expected.at("qos").integer { return "qos \(message.qos)" }
        if message.retain != expected.at("flags").at("retain").isTrue { return "retain" }
        if message.isDuplicate != expected.at("flags").at("dup").isTrue { return "dup" }
        if message.directDispatch != expected.at("bypass_hooks").isTrue { return "direct dispatch" }
        if String(decoding: message.from, as: UTF8.self) != expected.at("from").string { return "from" }
        let properties = expected.at("properties")
        let pairs = properties.at("User-Property").elements.map { "\($0.elements[0].string)=\($0.elements[1].string)" }
        let actual = message.userProperties.map {
            "\(String(decoding: $0.name, as: UTF8.self))=\(String(decoding: $0.value, as: UTF8.self))"
        }
        if pairs.sorted() != actual.sorted() { return "user properties \(actual)" }
        let values: [(String, String?)] = [
            ("Payload-Format-Indicator", message.payloadFormatIndicator.map { "\($0)" }),
            ("Message-Expiry-Interval", message.messageExpiryInterval.map { "\($0)" }),
            ("Content-Type", message.contentType.map { String(decoding: $0, as: UTF8.self) }),
            ("Response-Topic", message.responseTopic.map { String(decoding: $0, as: UTF8.self) }),
            ("Correlation-Data", message.correlationData.map { String(decoding: $0, as: UTF8.self) }),
        ]
        for (name, value) in values {
            let wanted = properties.at(name)
            if value != (wanted.isPresent ? try bench.text(wanted) : nil) {
                return "\(name) \(String(describing: value))"
            }
        }
        return ""
    }

    private static let origin = "http://receiver"

    private static func headers(_ input: Value) -> [(name: String, value: String)] {
        input.at("headers").members.map { (String(decoding: $0.key, as: UTF8.self), $0.value.string) }
    }

    private static func difference(_ request: RequestPreview, _ expected: Value, _ bench: Workbench) throws -> String {
        if request.method.lowercased() != expected.at("method").string { return "method" }
        if request.url != origin + expected.at("path").string { return "URL \(request.url)" }
        let headers = expected.at("headers").elements.map { "\($0.elements[0].string): \($0.elements[1].string)" }
        // The vectors list the configured headers, without the defaults.
        let defaults = ["accept: application/json", "content-type: application/json"]
        let actual = request.headers.map { "\($0.name): \($0.value)" }.filter {
            headers.contains($0) || !defaults.contains($0.lowercased())
        }
        if headers.sorted() != actual.sorted() { return "headers \(actual)" }
        guard let body = request.body else { return expected.at("body").isPresent ? "no body" : "" }
        let matches = try body.withUnsafeBytes { try bench.matches($0, expected.at("body")) }
        return expected.at("body").isPresent && matches ? "" : "body"
    }
}
