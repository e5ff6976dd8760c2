internal import Logging

/// An event of a file sink that is logged for the operator.
enum FileEvent: Hashable, Sendable {
    case repaired(path: String, bytes: Int)
    case ended(path: String)
    case obstructed(String)
    case syncFailed(String)
    case rotationFailed(String)
    case retentionFailed(String)
    case compressionFailed(String)
    case listingFailed(String)

    func log(_ logger: Logger, sink: String) {
        let sink: Logger.MetadataValue = "file:\(sink)"
        switch self {
        case .repaired(let path, let bytes):
            logger.warning(
                "An incomplete last line was truncated.",
                metadata: ["sink.name": sink, "file.path": "\(path)", "file.bytes": "\(bytes)"])
        case .ended(let path):
            logger.notice(
                "The last line of a file had no line feed; one was added before appending.",
                metadata: ["sink.name": sink, "file.path": "\(path)"])
        case .obstructed(let reason):
            logger.warning(
                "Cannot open a file; its rows stay queued, and other files are still written.",
                metadata: ["sink.name": sink, "sink.reason": "\(reason)"])
        case .syncFailed(let reason):
            logger.error(
                "Cannot sync a file; lines may be lost on power failure.",
                metadata: ["sink.name": sink, "sink.reason": "\(reason)"])
        case .rotationFailed(let reason):
            logger.warning(
                "Cannot rotate a file; writing continues in the same file.",
                metadata: ["sink.name": sink, "sink.reason": "\(reason)"])
        case .compressionFailed(let reason):
            logger.warning(
                "Cannot compress a file; it stays uncompressed and is retried.",
                metadata: ["sink.name": sink, "sink.reason": "\(reason)"])
        case .listingFailed(let reason):
            logger.warning(
                "Cannot list a directory; its files are neither compressed nor deleted.",
                metadata: ["sink.name": sink, "sink.reason": "\(reason)"])
        case .retentionFailed(let reason):
            logger.warning(
                "Cannot delete old files.", metadata: ["sink.name": sink, "sink.reason": "\(reason)"])
        }
    }
}
