import Buffers
import ConfigSchema
import Dispatcher
import RowQueue
import RuleEngine

/// `actions.file`.
struct FileSinkType: SinkType {
    private typealias Fields = FileActionFields

    let name = "file"
    let label = SinkLabel("File", "Appends each row to a file on the node.")
    var actionFields: FieldSet { Fields.all }

    func templateNodes(_ action: SinkConfiguration) -> [YAMLNode?] {
        [action.values.node(Fields.path), action.values.node(Fields.template)]
    }

    func expectedJSON(_ action: SinkConfiguration) -> ExpectedJSON? {
        ExpectedJSON(guessing: action.values.node(Fields.template))
    }

    func outputPath(_ action: SinkConfiguration) -> YAMLNode? { action.values.node(Fields.path) }

    func exclusivePath(_ action: SinkConfiguration) -> YAMLNode? {
        let path = action.values[Fields.path]
        return path.hasSubstring("${") || path.hasSubstring("%") ? nil : action.values.node(Fields.path)
    }

    func explanation(_ action: SinkConfiguration) -> (target: String, templates: [(name: String, text: String)]) {
        let path = action.values[Fields.path]
        return (path, [("path", path), ("template", action.values[Fields.template] ?? "${.}")])
    }

    func definition(_ action: SinkConfiguration, _ environment: SinkEnvironment) throws(SinkFailure) -> SinkDefinition {
        let values = action.values
        let rotate = values[Fields.rotate]
        var settings = FileSettings(path: values[Fields.path], baseDirectory: environment.dataDirectory)
        settings.format = values[Fields.format]
        settings.template = values[Fields.template]
        settings.version = action.version
        settings.missing = values[DeliveryFields.templates]
        settings.rotateSize = rotate[Fields.Rotate.size].bytes
        settings.rotateEvery = rotate[Fields.Rotate.every]
        settings.usesLocalTime = rotate[Fields.Rotate.timeZone] == "local"
        let retention = values[Fields.retention]
        settings.maxFiles = retention[Fields.Retention.maximumFiles]
        settings.maxAge = retention[Fields.Retention.maximumAge]
        settings.maxBytes = retention[Fields.Retention.maximumBytes]?.bytes
        settings.compression = values[Fields.compress]
        settings.sync = values[Fields.fsync]
        settings.maxOpenFiles = values[Fields.maximumOpenFiles]
        var worker = WorkerSettings.file
        worker.setBuffer(mode: values[DeliveryFields.memoryBuffer][DeliveryFields.Buffer.mode], environment)
        worker.readBufferAndBatch(values)
        return try .file(action.name, settings, worker: worker)
    }
}
