import Buffers
import ConfigSchema
import Dispatcher
import RowQueue
import RuleEngine

/// Renders a row into its lines. They are the row's body, and a stored format.
final class InfluxDBRenderer: RecordRenderer, NanosecondRenderer {
    let templates: RecordTemplates
    let showsDeliveryID: Bool
    let rowStorage = RowStorage.copy
    private let lines: WriteTemplate
    private let isStrict: Bool
    private let url: String
    private let credentials: SecretString?
    private let lazyMask = LazyMask()

    /// - Parameter url: as it may be shown.
    init(_ lines: WriteTemplate, _ templates: RecordTemplates, _ server: InfluxDBServer, url: String) {
        self.lines = lines
        isStrict = templates.policy == .strict
        self.templates = templates
        self.url = url
        credentials = server.authorization?.credentials
        showsDeliveryID = templates.placeholders.contains { $0.kind == .meta }
    }

    /// A proxy's page may quote the header.
    var mask: SecretMask { lazyMask.value { templates.mask.adding(credentials.map { [$0.revealed] } ?? []) } }

    func render(
        row: Value, at time: MessageTime, nanosecond: Int, into output: OutputBuffer, context: TemplateContext
    ) throws(EvaluationError) -> RenderedParts {
        var reader = PlaceholderReader(row, context, isStrict: isStrict)
        try lines.append(to: output, &reader, at: RowTime(message: time, nanosecond: nanosecond))
        return RenderedParts()
    }

    func record(target: Bytes, headers: Bytes, body: Bytes) -> KeyValuePairs<String, StoredValue> {
        ["lines": .array(WrittenPoint.all(in: body).map { .string(Array($0.line)) })]
    }

    func request(target: Bytes, headers: Bytes, body: [UInt8]?) -> RequestPreview {
        RequestPreview(method: "POST", url: url, body: body)
    }
}
