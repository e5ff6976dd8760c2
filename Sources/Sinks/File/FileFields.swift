package import ConfigSchema

extension FieldType where Value == FileSync {
    static var fsync: FieldType {
        .scalar(
            "never, always, or interval:1s",
            show: { policy in
                switch policy {
                case .never: "never"
                case .always: "always"
                case .interval(let duration): "interval:\(Units.show(duration))"
                }
            }
        ) { text, _ in
            switch text {
            case "never": return .never
            case "always": return .always
            default:
                guard text.hasPrefix("interval:"), let duration = Units.duration(String(text.dropFirst(9))),
                    duration > .zero
                else { return nil }
                return .interval(duration)
            }
        }
    }
}

/// `actions.file.<name>`.
package enum FileActionFields {
    package static let path = Field(
        "path", .nonEmptyString, .required, hotReload: true,
        doc: "A template with strftime codes (event time) and `${field}` parts; files stay under its constant prefix.")
    package static let format = Field(
        "format", FieldType<FileFormat>.choice, default: .jsonl, hotReload: true,
        doc: "The line format; raw may contain line feeds."
    ).with(.prominent)
    package static let template = Field(
        "template", .string, hotReload: true, doc: "The line template; defaults to the whole row as JSON."
    ).with(.plain, .multiline)
    package static let compress = Field(
        "compress", FieldType<FileCompression>.choice, default: FileCompression.none, hotReload: true,
        doc: "Compresses rotated files, and dated files whose period has passed.")
    package static let fsync = Field(
        "fsync", .fsync, default: .always, hotReload: true, doc: "When lines are synced to disk."
    ).with(.plain)
    package static let maximumOpenFiles = Field(
        "max_open_files", .int(1...4096), default: 64, hotReload: true,
        doc: "Maximum open files; the least recently used is closed first.")

    package enum Rotate {
        package static let size = Field(
            "size", .byteSize(.kilobytes(1)...(.gigabytes(1024))), default: .megabytes(256),
            doc: "A larger file is rotated.")
        package static let every = Field("every", .duration, doc: "An older file is rotated.")
        package static let timeZone = Field(
            "timezone", .choice("UTC", "local"), default: "UTC", doc: "The time zone of dates in the path.")
        static let all = FieldSet(
            "rotate", [size, every, timeZone, UnsupportedField("messages", accepts: "0"), UnsupportedField("idle")])
    }
    package static let rotate = Field(group: "rotate", Rotate.all, hotReload: true, doc: "When a file is rotated.")
        .with(.plain)

    package enum Retention {
        package static let maximumFiles = Field(
            "max_files", .int(0...1_000_000), default: 0, doc: "Rotated files kept per path; 0 keeps all.")
        package static let maximumAge = Field(
            "max_age", .duration(.seconds(1) ... .seconds(100 * 365 * 86_400)),
            doc: "Files whose last write is older are deleted.")
        package static let maximumBytes = Field(
            "max_bytes", .byteSize(.kilobytes(1)...ByteSize(bytes: 1 << 50)),
            doc: "The oldest files are deleted while all files together are larger.")
        static let all = FieldSet("retention", [maximumFiles, maximumAge, maximumBytes])
    }
    package static let retention = Field(
        group: "retention", Retention.all, hotReload: true, doc: "When old files are deleted."
    ).with(.plain, .prominent)

    static let all = FieldSet(
        "actions.file",
        [
            path, DeliveryFields.enable, format, template, compress, retention, fsync, maximumOpenFiles, rotate,
            DeliveryFields.description,
            DeliveryFields.tags,
            DeliveryFields.memoryBuffer, DeliveryFields.batch, DeliveryFields.templates,
            UnsupportedField("columns"),
            UnsupportedField("partial_suffix", accepts: ""), UnsupportedField("index", accepts: "false"),
            UnsupportedField("dead_letter"),
        ])
}
