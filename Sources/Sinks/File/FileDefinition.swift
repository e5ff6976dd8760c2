package import Dispatcher
package import RowQueue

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
            makeSink: { context in FileSink(settings, path) { [logger = context.logger] in $0.log(logger, sink: name) }
            })
    }
}

extension WorkerSettings {
    /// A file's: EMQX's batches for disk_log, short pauses since a disk is near.
    package static let file: WorkerSettings = {
        var settings = WorkerSettings()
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
