import ConfigSchema
import Dispatcher
import HTTPClient
import Logging
import RowQueue

extension SinkDefinition {
    /// An action with ``ServerFields`` and a thread of its own.
    /// - Parameters:
    ///   - origin: the server's URL.
    ///   - limitsRateOfRows: see ``WorkerSettings/limitsRateOfRows``.
    init(
        _ action: SinkConfiguration, _ environment: SinkEnvironment, type: String, renderer: some RecordRenderer,
        origin: String, connectTimeout: Duration, limitsRateOfRows: Bool = false,
        connect:
            @escaping @Sendable (SocketPoller, ServerSink.Timeouts, Logger) throws(SinkFailure) -> any ServerConnection
    ) {
        self.init(
            action, environment, type: type, renderer: renderer, origin: origin, connectTimeout: connectTimeout,
            limitsRateOfRows: limitsRateOfRows, thread: nil,
            usesTLS: action.requiredConnector[ConnectorFields.tls][ConnectorFields.TLS.enable]
        ) { context, timeouts throws(SinkFailure) in
            guard let poller = context.poller as? SocketPoller else { throw SinkFailure("it has no thread of its own") }
            return try connect(poller, timeouts, context.logger)
        }
    }

    /// An action with ``ServerFields`` on any thread.
    init(
        _ action: SinkConfiguration, _ environment: SinkEnvironment, type: String, renderer: some RecordRenderer,
        origin: String, connectTimeout: Duration, limitsRateOfRows: Bool = false, thread: SharedThread?, usesTLS: Bool,
        connect: @escaping @Sendable (SinkContext, ServerSink.Timeouts) throws(SinkFailure) -> any ServerConnection
    ) {
        var worker = WorkerSettings()
        worker.batch.maxMessages = 1000
        worker.judgesRows = true
        worker.readDelivery(action, environment)
        // MQTT has no more packet identifiers.
        worker.batch.maxMessages = min(worker.batch.maxMessages, 65_535)
        if worker.rateLimit == nil, !DeliveryFields.limitsBatches(action.values) { worker.batch.maxGrowth = 8 }
        worker.limitsRateOfRows = limitsRateOfRows
        if limitsRateOfRows {
            worker.batch.maxMessages = min(worker.batch.maxMessages, RequestPacer(worker.rateLimit).count(in: .second))
        }
        let limits = action.values[DeliveryFields.timeout]
        let timeouts = ServerSink.Timeouts(
            connect: limits[DeliveryFields.Timeout.connect] ?? connectTimeout,
            answer: limits[DeliveryFields.Timeout.total])
        let secrets = action.secrets
        self.init(name: action.name, type: type, worker: worker, renderer: renderer) { context throws(SinkFailure) in
            ServerSink(
                try connect(context, timeouts), AttemptRecorder(renderer, context.log), timeouts, context.settings,
                // Not the variables, which often name a server or a database that its errors have to show.
                errorMask: SecretMask(secrets.storedValues))
        }
        self.thread = thread
        responseClasses = AttemptRecorder.responseClasses
        self.origin = origin
        let tls = ClientTLS(action.requiredConnector[ConnectorFields.tls])
        guard usesTLS else { return }
        clientCertificateFile = tls.certificateFile
        check = { () throws(SinkFailure) in
            do throws(HTTPSetupError) { try tls.checkFiles() } catch { throw SinkFailure(error.reason) }
        }
    }
}
