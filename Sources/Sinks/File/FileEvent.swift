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
                "A torn last line was cut off.",
                metadata: ["sink.name": sink, "file.path": "\(path)", "file.bytes": "\(bytes)"])
        case .ended(let path):
            logger.notice(
                "The last line of a file had no end; it has one now, and lines are added behind it.",
                metadata: ["sink.name": sink, "file.path": "\(path)"])
        case .obstructed(let reason):
            logger.warning(
                "A file can't be opened; what is for it waits, the others go on.",
                metadata: ["sink.name": sink, "sink.reason": "\(reason)"])
        case .syncFailed(let reason):
            logger.error(
                "A file could not be synced; a power loss may cost lines.",
                metadata: ["sink.name": sink, "sink.reason": "\(reason)"])
        case .rotationFailed(let reason):
            logger.warning(
                "A file could not be renamed; its lines go on in the same one.",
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
                "Old files could not be deleted.", metadata: ["sink.name": sink, "sink.reason": "\(reason)"])
        }
    }
}
