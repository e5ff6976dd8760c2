/// A request or a response. Its JSON has the properties' names in snake case.
package typealias ControlMessage = Codable & Sendable

/// One thing that an operator can ask of a node. The command line, the API's routes and other nodes all call these.
package struct ControlOperation<Request: ControlMessage, Response: ControlMessage>: AnyControlOperation {
    package let name: String
    package let permission: Permission
    /// Set for changes: what the audit log says about the request. It must not return a secret.
    let audit: (@Sendable (Request) -> String)?
    /// How long another node waits for it. A list should not wait long for a frozen node; changes may take a while.
    private(set) var peerTimeout: Duration
    private var isRedacted = true
    package let body: @Sendable (ControlPlane, Caller, Request) throws -> Response

    /// An operation that changes nothing.
    package static func query(
        _ name: String, _ permission: Permission = .read,
        _ body: @escaping @Sendable (ControlPlane, Caller, Request) throws -> Response
    ) -> Self {
        Self(name: name, permission: permission, audit: nil, peerTimeout: .seconds(4), body: body)
    }

    package static func change(
        _ name: String, _ permission: Permission = .administer,
        audit: @escaping @Sendable (Request) -> String = { _ in "" },
        _ body: @escaping @Sendable (ControlPlane, Caller, Request) throws -> Response
    ) -> Self {
        Self(name: name, permission: permission, audit: audit, peerTimeout: longTimeout, body: body)
    }

    /// Whether it has an effect on the node or its clients.
    package var isChange: Bool { audit != nil || permission == .publish }

    /// For a query that may read from the disk for a long time.
    package var slow: Self { with(peerTimeout: Self.longTimeout) }

    /// For a query that returns nothing of the configuration or the rules. Viewers get its response unchanged, since a
    /// client id or a topic may look like a URL.
    package var unredacted: Self {
        var operation = self
        operation.isRedacted = false
        return operation
    }

    /// The part of a result that the caller may see.
    func visible(_ result: Result<Response, ControlError>, to caller: Caller) -> Result<Response, ControlError> {
        guard isRedacted, permission == .read, !caller.seesCredentials else { return result }
        switch result {
        case .success(let response):
            return Result { () throws(ControlError) in try ViewerRedaction.redacted(response: response) }
        case .failure(let error): return .failure(ViewerRedaction.redacted(error: error))
        }
    }

    package func with(peerTimeout: Duration) -> Self {
        var operation = self
        operation.peerTimeout = peerTimeout
        return operation
    }

    private static var longTimeout: Duration { .seconds(120) }

    package var types: (request: any ControlMessage.Type, response: any ControlMessage.Type) {
        (Request.self, Response.self)
    }

    package func run(json: [UInt8], on plane: ControlPlane, node: String?, as caller: Caller) throws(ControlError)
        -> [UInt8]
    {
        let request = try ControlJSON.decode(Request.self, from: json)
        guard let node else { return try ControlJSON.encode(plane.run(self, request, as: caller)) }
        return try ControlJSON.encode(plane.run(self, request, as: caller, on: node))
    }

    package func gather(json: [UInt8], on plane: ControlPlane, as caller: Caller) throws(ControlError) -> [UInt8] {
        try ControlJSON.encode(plane.gather(self, ControlJSON.decode(Request.self, from: json), as: caller))
    }
}

package protocol AnyControlOperation: Sendable {
    var name: String { get }
    var permission: Permission { get }
    var types: (request: any ControlMessage.Type, response: any ControlMessage.Type) { get }
    /// - Parameter node: a member's name; nil for this node.
    func run(json: [UInt8], on plane: ControlPlane, node: String?, as caller: Caller) throws(ControlError) -> [UInt8]
    /// Runs it on all members; the result is a ``Gathered``.
    func gather(json: [UInt8], on plane: ControlPlane, as caller: Caller) throws(ControlError) -> [UInt8]
}

/// The operations of this module. ``HistoryService/operations`` has the others.
package enum ControlOperations {
    package static let all: [any AnyControlOperation] = [
        NodeOperations.all, AlarmOperations.all, ClientOperations.all, MessageOperations.all, RuleOperations.all,
        RuleObjectOperations.all, SinkOperations.all, SourceOperations.all, DeadLetterOperations.all,
        AccessOperations.all,
        AccountOperations.all, SettingsOperations.all, ClusterOperations.all, EvacuationOperations.all,
        MetricOperations.all, OverviewOperations.all,
        SessionLogOperations.all, ChainOperations.all,
        RetainerSettings.all, ProbeOperations.all, RuleStateOperations.all, AccessCheck.all, HealthOperations.all,
        ForgetKeyOperations.all, PayloadOperations.all, TransformationOperations.all, DoctorOperations.all,
        LoginCheck.all, DelayedOperations.all, RetainedPreviews.all, SecretOperations.all,
        TopicMetricOperations.all, ZoneSettings.all, QueueOperations.all, DiscardOperations.all,
    ].flatMap { $0 }
}

package struct Empty: ControlMessage {
    package init() {}
}

/// A request about one object.
package struct Target: ControlMessage {
    package var id: String

    package init(id: String) {
        self.id = id
    }
}

/// The response of a change that has nothing else to report.
package struct Done: ControlMessage {
    package var result = "ok"
    /// Why the change has no effect yet.
    package var note: String?

    package init(note: String? = nil) {
        self.note = note
    }
}

/// An optional that is written as `null` instead of being left out.
@propertyWrapper
package struct Nullable<Value: ControlMessage>: ControlMessage {
    package var wrappedValue: Value?

    package init(wrappedValue: Value?) { self.wrappedValue = wrappedValue }
    package init(from decoder: any Decoder) throws { wrappedValue = try Value?(from: decoder) }
    package func encode(to encoder: any Encoder) throws { try wrappedValue.encode(to: encoder) }
}

extension Nullable: Equatable where Value: Equatable {}
