import ConfigSchema
import Dispatcher
import RowQueue

/// `actions.disk_log`: EMQX's keys for a file sink. [EMQX disk_log]
struct DiskLogSinkType: SinkType {
    private typealias Fields = DiskLogFields

    let name = "disk_log"
    let label = SinkLabel("Disk log", "Appends each row to a rotated file, with EMQX's keys.", isOffered: false)
    let hasInlineForm = false
    var connectorFields: FieldSet? { Fields.connector }
    var actionFields: FieldSet { Fields.action }

    func templateNodes(_ action: SinkConfiguration) -> [YAMLNode?] { [template(action)] }

    func expectedJSON(_ action: SinkConfiguration) -> ExpectedJSON? { ExpectedJSON(guessing: template(action)) }

    func outputPath(_ action: SinkConfiguration) -> YAMLNode? { action.requiredConnector.node(Fields.filePath) }

    func explanation(_ action: SinkConfiguration) -> (target: String, templates: [(name: String, text: String)]) {
        (action.requiredConnector[Fields.filePath], [("template", template(action)?.text ?? "${.}")])
    }

    /// Differs from EMQX: finished files are numbered and the oldest is removed, not overwritten in a circle.
    func definition(_ action: SinkConfiguration, _ environment: SinkEnvironment) throws(SinkFailure) -> SinkDefinition {
        let connector = action.requiredConnector
        var settings = FileSettings(path: connector[Fields.filePath], baseDirectory: environment.dataDirectory)
        settings.template = action.values[Fields.parameters][Fields.Parameters.template]
        // EMQX allows a template of several lines.
        settings.format = .raw
        settings.version = action.version
        settings.rotateSize = connector[Fields.maximumSize].bytes
        // The open file counts too.
        settings.maxFiles = max(connector[Fields.maximumFiles] - 1, 1)
        var worker = WorkerSettings.file
        worker.setBuffer(environment)
        worker.readResourceOptions(action.values)
        return try .file(action.name, settings, worker: worker)
    }

    private func template(_ action: SinkConfiguration) -> YAMLNode? {
        action.values[Fields.parameters].node(Fields.Parameters.template)
    }
}
