internal import Logging

extension SinkDefinition {
    /// Lines in files.
    /// - Throws: what is wrong with the settings, in words.
    package static func file(
        _ name: String, _ settings: FileSettings, worker: WorkerSettings = .file
    ) throws(SinkFailure) -> SinkDefinition {
        let renderer = try FileRenderer(settings)
        let path = renderer.path
        return SinkDefinition(
            name: name, type: "file", worker: worker.inOrder(renderer.constantTarget == nil ? .target : .total),
            renderer: renderer,
            kind: .blocking { logger in FileSink(settings, path) { $0.log(logger, sink: name) } })
    }
}

extension WorkerSettings {
    /// A file's: EMQX's batches for disk_log, short pauses since a disk is near.
    package static let file: WorkerSettings = {
        var settings = WorkerSettings()
        settings.maxBytes = 64 << 20
        settings.maxAge = nil
        settings.order = .total
        settings.inflightWindow = 1
        settings.batch.maxMessages = 1000
        settings.batch.maxWait = .milliseconds(100)
        settings.retry.initial = .milliseconds(100)
        settings.retry.max = .seconds(5)
        settings.breaker.failures = 0
        return settings
    }()

    /// A sink that writes synchronously has one batch at a time.
    func inOrder(_ order: DeliveryOrder) -> WorkerSettings {
        var settings = self
        settings.order = order
        settings.inflightWindow = 1
        return settings
    }
}

extension FileEvent {
    fileprivate func log(_ logger: Logger, sink: String) {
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
        case .retentionFailed(let reason):
            logger.warning(
                "Old files could not be deleted.", metadata: ["sink.name": sink, "sink.reason": "\(reason)"])
        }
    }
}
