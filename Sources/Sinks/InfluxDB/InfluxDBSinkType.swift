import ConfigSchema
import Dispatcher
import HTTPClient
import RowQueue

/// `actions.influxdb` and `connectors.influxdb`. [EMQX influxdb action]
struct InfluxDBSinkType: SinkType {
    private typealias Connector = InfluxDBConnectorFields
    private typealias Action = InfluxDBActionFields

    let name = "influxdb"
    let label = SinkLabel("InfluxDB", "Writes each row as points in line protocol.")
    let placeholderNames = TemplateSyntax.Names.wide
    var connectorFields: FieldSet? { Connector.all }
    var actionFields: FieldSet { Action.all }
    let probeParameters: [String: String]? = ["write_syntax": "probe value=1"]

    func templateNodes(_ action: SinkConfiguration) -> [YAMLNode?] {
        [action.values[Action.parameters].node(Action.writeSyntax), action.values.node(DeliveryFields.orderKey)]
    }

    func problems(_ action: SinkConfiguration) -> [ConfigProblem] {
        guard let node = action.values[Action.parameters].node(Action.writeSyntax) else { return [] }
        func problem(_ mistake: WriteSyntax.Mistake, _ severity: ConfigProblem.Severity) -> ConfigProblem {
            let place = node.place(of: mistake.span)
            return ConfigProblem(
                .badValue, mistake.message, severity: severity, hint: mistake.hint, in: node.source, at: place.start,
                length: place.length)
        }
        do throws(WriteSyntax.Mistake) {
            let template = try lines(action)
            var warnings: [WriteSyntax.Mistake] = []
            if let span = template.unsignedValue,
                Connector.api(of: action.requiredConnector[Connector.parameters]) == .v1
            {
                warnings.append(
                    WriteSyntax.Mistake("InfluxDB 1 refuses unsigned integers", hint: "use the suffix i", at: span))
            }
            if let span = template.decimalText {
                warnings.append(
                    WriteSyntax.Mistake(
                        "this value is stored as a string", hint: "a placeholder alone stores every number as a float",
                        at: span))
            }
            return warnings.map { problem($0, .warning) }
        } catch {
            return [problem(error, .error)]
        }
    }

    var sharedThread: SinkDefinition.SharedThread? { .http }

    func destination(_ action: SinkConfiguration) -> String {
        let parameters = action.requiredConnector[Connector.parameters]
        let names = [Connector.database, Connector.org, Connector.bucket].map { parameters.node($0) }
        return ([action.requiredConnector.node(Connector.server)] + names).written
    }

    func credentials(_ action: SinkConfiguration) -> String {
        [action.requiredConnector[Connector.parameters].node(Connector.username)].written
    }

    func maskedURL(_ action: SinkConfiguration) -> String? { InfluxDBServer.shownURL(action.requiredConnector) }

    func explanation(_ action: SinkConfiguration) -> (target: String, templates: [(name: String, text: String)]) {
        (maskedURL(action) ?? "", [("write_syntax", action.values[Action.parameters][Action.writeSyntax])])
    }

    func definition(_ action: SinkConfiguration, _ environment: SinkEnvironment) throws(SinkFailure) -> SinkDefinition {
        let server = try InfluxDBServer(action.requiredConnector)
        let lines: WriteTemplate
        do { lines = try self.lines(action) } catch { throw SinkFailure(error.message) }
        var templates = RecordTemplates(action, password: server.secret)
        _ = try templates.compile(action.values[Action.parameters][Action.writeSyntax])
        let renderer = InfluxDBRenderer(lines, templates, server, url: maskedURL(action) ?? "")
        var definition = SinkDefinition(
            action, environment, type: name, renderer: renderer, origin: server.endpoint.origin,
            connectTimeout: action.requiredConnector[Connector.connectTimeout], thread: sharedThread,
            usesTLS: server.endpoint.isSecure
        ) { context, timeouts in
            guard let loop = context.poller as? HTTPLoop else { preconditionFailure("It runs on the HTTP loop.") }
            return InfluxDBWriter(server, timeouts, loop, lines)
        }
        definition.worker.reportsUnaffectedRows = !action.values[SQLFields.allowUnaffected]
        return definition
    }

    private func lines(_ action: SinkConfiguration) throws(WriteSyntax.Mistake) -> WriteTemplate {
        let parameters = action.values[Action.parameters]
        return try WriteTemplate(
            parameters[Action.writeSyntax], parameters[Action.precision], syntax: action.syntax)
    }
}
