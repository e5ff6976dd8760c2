package import Archive
import Buffers
import ConfigSchema
import Dispatcher
import RowQueue
import RuleEngine

/// `actions.archive`, which the short form `archive.<name>` becomes.
struct ArchiveSinkType: SinkType {
    enum Fields {
        static let folder = Field(
            "folder", .nonEmptyString, hotReload: true, doc: "Directory in `archive/`; default: the action's name."
        ).with(.plain)
        static let maxAge = Field("max_age", .duration, doc: "Files whose last row is older are deleted.")
        static let maxBytes = Field(
            "max_bytes", .byteSize(.kilobytes(1)...(.gigabytes(1 << 20))), doc: "Maximum size of a node's own files.")
        static let minFree = Field(
            "min_free", .byteSize(.kilobytes(0)...(.gigabytes(1 << 20))),
            doc: "With less free space, files are deleted early; defaults to 5% of the disk, within 32MB to 1GB.")
        static let retention = Field(
            group: "retention", FieldSet("retention", [maxAge, maxBytes, minFree]), hotReload: true,
            doc: "When the oldest files are deleted."
        ).with(.plain, .prominent)
        static let size = Field(
            "size", .byteSize(.kilobytes(1)...(.gigabytes(1))), default: .megabytes(256),
            doc: "Maximum size of a file's uncompressed rows.")
        static let rotate = Field(
            group: "rotate", FieldSet("rotate", [size]), hotReload: true,
            doc: "When a file is rotated before the end of the hour."
        ).with(.plain)
        static let copies = Field(
            "copies", .int(1...9), hotReload: true,
            doc: "In a cluster, how many nodes have each file, including the one that wrote it;"
                + " defaults to 2, with five core nodes to 3, and with seven to 4."
        ).with(.hidden)
        static let upload = Field(
            "upload", .object(S3Fields.upload), hotReload: true, doc: "Uploads finished files to S3."
        ).with(.plain)
        static let members = Field(
            "payload", .list(.nonEmptyString), default: [], doc: "Fields of a JSON or typed payload, at any depth.")
        static let properties = Field(
            "user_properties", .list(.nonEmptyString), default: [], doc: "MQTT 5 user properties.")
        static let redact = Field(
            "redact",
            .either(
                .object(FieldSet("redact", [members, properties])), whenKind: .mapping, or: .list(.nonEmptyString)),
            hotReload: true,
            doc: "Fields removed before a row is stored. A list applies to both payload fields and user properties."
        ).with(.plain)
        static let streamAge = Field("max_age", .duration, doc: "A subscription begins no further back.")
        static let defaultReaders = 10_000
        static let maxReaders = Field(
            "max_readers", .int(1...1_000_000), default: defaultReaders,
            doc: "Maximum number of subscriptions that read it on one node.")
        static let stream = Field(
            "stream", .either(.object(FieldSet("stream", [streamAge, maxReaders])), whenKind: .mapping, or: .bool),
            hotReload: true, doc: "Lets clients subscribe to its messages, as `$stream/<name>/<filter>`."
        ).with(.plain)
        static let all = FieldSet(
            "actions.archive",
            [
                folder, DeliveryFields.enable, retention, rotate, copies, upload, redact, stream,
                DeliveryFields.description, DeliveryFields.tags, DeliveryFields.memoryBuffer, DeliveryFields.batch,
            ])
    }

    let name = ArchiveSink.typeName
    let label = SinkLabel("Archive", "Stores rows for search and replay.", isOffered: false)
    var actionFields: FieldSet { Fields.all }

    func templateNodes(_ action: SinkConfiguration) -> [YAMLNode?] { [] }

    func connectorReference(in action: YAMLNode) -> ConnectorReference? {
        action[Fields.upload.name]?[S3Fields.connectorName.name].map {
            ConnectorReference(type: S3Fields.typeName, node: $0, isEssential: false)
        }
    }

    func destination(_ action: SinkConfiguration) -> String { folder(action) }

    func retention(_ action: SinkConfiguration) -> String? {
        let limits = action.values[Fields.retention]
        return [limits.node(Fields.maxAge), limits.node(Fields.maxBytes)].compactMap { $0?.text }.joined(
            separator: ", ")
    }

    func explanation(_ action: SinkConfiguration) -> (target: String, templates: [(name: String, text: String)]) {
        ("archive/\(folder(action))", [])
    }

    func definition(_ action: SinkConfiguration, _ environment: SinkEnvironment) throws(SinkFailure) -> SinkDefinition {
        let (values, limits) = (action.values, action.values[Fields.retention])
        guard folder(action).utf8.count <= 255 else { throw SinkFailure("the archive's name is too long for a folder") }
        var retention = ArchiveRetention()
        (retention.maxAge, retention.maxBytes, retention.minFreeBytes) = (
            limits[Fields.maxAge], limits[Fields.maxBytes]?.bytes, limits[Fields.minFree]?.bytes
        )
        let upload = try ArchiveBucket.target(of: action, type: self)
        let settings = ArchiveSink.Settings(
            name: values[Fields.folder] ?? action.name, retention: retention, upload: upload,
            store: environment.archives, coverage: environment.coverage,
            node: environment.nodeName,
            limits: .init(length: values[Fields.rotate][Fields.size].bytes, size: retention.maxFileSize),
            copies: values[Fields.copies],
            runtime: environment.runtime, setAlarm: environment.setAlarm)
        var worker = WorkerSettings.file
        worker.setBuffer(mode: values[DeliveryFields.memoryBuffer][DeliveryFields.Buffer.mode], environment)
        // Each batch costs two syncs, and two more for its trace records.
        worker.batch.maxMessages = 10_000
        worker.readBufferAndBatch(values)
        if !values[DeliveryFields.batch].isSet(DeliveryFields.Batch.maximumBytes) { worker.batch.maxBytes = 8 << 20 }
        let redaction = redaction(values, environment.payloads)
        let renderer = ArchiveRenderer(directory: environment.archives.directory(of: settings.name), redaction)
        var definition = SinkDefinition(
            name: action.name, type: name, worker: worker, renderer: renderer,
            makeSink: { ArchiveSink(settings, logger: $0.logger) })
        definition.clientCertificateFile = upload?.clientCertificateFile
        definition.takesPackedRows = redaction == nil
        definition.archiveKey = RowTrace.key(ofArchive: settings.name)
        definition.onLoss = { settings.note($0) }
        return definition
    }

    private func redaction(_ values: ConfigValues, _ payloads: PayloadCatalog) -> Redaction? {
        switch values[Fields.redact] {
        case .first(let names):
            Redaction(members: names[Fields.members], userProperties: names[Fields.properties], payloads: payloads)
        case .second(let names): Redaction(members: names, userProperties: names, payloads: payloads)
        case nil: nil
        }
    }

    private func folder(_ action: SinkConfiguration) -> String {
        ArchiveFileName.encoded(action.values[Fields.folder] ?? action.name)
    }
}

extension ArchiveSink {
    /// Nil unless the action lets clients subscribe. Its topics are left empty.
    package static func stream(of action: SinkConfiguration) -> StreamDefinition? {
        typealias Fields = ArchiveSinkType.Fields
        let name = action.values[Fields.folder] ?? action.name
        return switch action.values[Fields.stream] {
        case .first(let limits):
            StreamDefinition(name: name, maxAge: limits[Fields.streamAge], maxReaders: limits[Fields.maxReaders])
        case .second(true): StreamDefinition(name: name, maxAge: nil, maxReaders: Fields.defaultReaders)
        case .second(false), nil: nil
        }
    }

    /// Nil unless the action sets `copies` that survive fewer lost cores than the quorum of so many voters.
    package static func warning(aboutCopiesOf action: SinkConfiguration, voters: Int) -> String? {
        let archive = action.values[ArchiveSinkType.Fields.folder] ?? action.name
        return action.values[ArchiveSinkType.Fields.copies].flatMap {
            CopyCount.warning(archive: archive, copies: $0, voters: voters)
        }
    }
}

private final class ArchiveRenderer: RowRenderer {
    private let directory: String
    private let redaction: Redaction?

    init(directory: String, _ redaction: Redaction?) {
        self.directory = directory
        self.redaction = redaction
    }

    var redacts: Bool { redaction != nil }

    func render(row: Value, use: RuleUse, into output: OutputBuffer, context: TemplateContext) throws(EvaluationError)
        -> RenderedParts
    {
        var parts = RenderedParts()
        parts.isPacked = try ArchiveRowWriter.append(
            row, at: context.eventMilliseconds, redaction: redaction, to: output, arena: context.arena)
        return parts
    }

    func preview(target: Bytes, headers: Bytes, body: Bytes) -> RowPreview? {
        .line(path: directory, text: OutputBuffer.encode { PackedRow.appendUnpacked(body, to: $0) }.dropLast())
    }
}
