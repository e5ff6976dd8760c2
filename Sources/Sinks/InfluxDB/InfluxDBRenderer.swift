import Buffers
import ConfigSchema
import Dispatcher
import RowQueue
import RuleEngine

/// Renders a row into its lines, each with its end and a time in nanoseconds. They are the row's body, and a stored format.
final class InfluxDBRenderer: RecordRenderer, NanosecondRenderer {
    let templates: RecordTemplates
    let showsDeliveryID: Bool
    let rowStorage = RowStorage.copy
    private let points: [PointTemplate]
    private let url: String
    private let credentials: SecretString?
    private let lazyMask = LazyMask()

    /// - Parameter url: as it may be shown.
    init(_ points: [PointTemplate], _ templates: RecordTemplates, _ server: InfluxDBServer, url: String) {
        self.points = points
        self.templates = templates
        self.url = url
        credentials = server.authorization?.credentials
        showsDeliveryID = templates.placeholders.contains { $0.kind == .meta }
    }

    /// A proxy's page may quote the header.
    var mask: SecretMask { lazyMask.value { templates.mask.adding(credentials.map { [$0.revealed] } ?? []) } }

    /// Those without placeholders, which a reason may name.
    var fieldKeys: Set<[UInt8]> {
        Set(points.flatMap(\.fields).compactMap { $0.key.constant?.withUnsafeBytes(LineProtocol.unescaped) })
    }

    func render(
        row: Value, at nanosecond: Int, into output: OutputBuffer, context: TemplateContext
    ) throws(EvaluationError) -> RenderedParts {
        let start = output.count
        var reader = PlaceholderReader(row, context, isStrict: templates.policy == .strict)
        for (index, point) in points.enumerated() {
            guard try point.append(to: output, &reader, nanosecond: nanosecond) else {
                throw context.failure(
                    LineProtocol.failure("no field has a value"),
                    in: points.count == 1 ? "write_syntax" : "point \(index + 1) of write_syntax")
            }
            guard output.count - start <= context.arena.limit else { throw .memoryLimit }
        }
        return RenderedParts()
    }

    func record(target: Bytes, headers: Bytes, body: Bytes) -> KeyValuePairs<String, StoredValue> {
        ["lines": .array(WrittenPoint.all(in: body).map { .string(Array($0.line)) })]
    }

    func request(target: Bytes, headers: Bytes, body: [UInt8]?) -> RequestPreview {
        RequestPreview(method: "POST", url: url, body: body)
    }
}
