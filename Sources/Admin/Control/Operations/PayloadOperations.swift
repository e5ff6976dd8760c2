import Broker
import RuleEngine

/// A declaration, a validation or a transformation, with what it has counted since its node started or it was edited.
package struct PayloadCheckRecord: ControlMessage {
    /// An invalid message.
    package struct Failure: ControlMessage {
        /// Milliseconds since 1970.
        package var at: Int64
        package var node: String
        package var messageId: String
        package var topic: String
        package var clientid: String
        /// Only for a caller who may see payloads, like the next: they have a payload's member names.
        package var path: String?
        package var reason: String?
        /// In bytes; nil for a well-formed payload.
        package var offset: Int?
    }

    /// `payload:<name>`, `validation:<name>` or `transformation:<name>`.
    package var id: String
    package var name: String
    /// `declaration`, `validation` or `transformation`.
    package var kind: String
    package var topics: [String]
    /// Of a declaration, like the next two.
    package var format: String?
    package var schema: String?
    package var message: String?
    /// `pass`, `reject` or `disconnect`.
    package var onInvalid: String
    package var checked: Int
    package var invalid: Int
    /// Those of the invalid messages that were not published.
    package var rejected: Int
    /// The newest first; at most 10.
    package var latestErrors: [Failure]
}

/// The declarations, validations and transformations, with the totals of all nodes.
package struct PayloadReport: ControlMessage {
    /// The declarations, the validations and the transformations, in this order.
    package var payloads: [PayloadCheckRecord]
    /// Their counts and errors are missing.
    package var missingNodes: [String]
}

package enum PayloadOperations {
    static let all: [any AnyControlOperation] = [here, list, show]

    static let here = ControlOperation<Empty, [PayloadCheckRecord]>.query("payloads.here") { plane, caller, _ in
        plane.rules.active.checkStatuses.map { PayloadCheckRecord($0, node: plane.nodeName, caller) }
    }.unredacted

    package static let list = ControlOperation<Empty, PayloadReport>.query("payloads.list") { plane, caller, none in
        PayloadReport(try plane.gather(here, none, as: caller).requiringAnswer())
    }.unredacted

    /// By id or by name, which objects of different kinds may share.
    package static let show = ControlOperation<Target, PayloadReport>.query("payloads.show") { plane, caller, target in
        var report = try list.body(plane, caller, Empty())
        report.payloads.removeAll { $0.id != target.id && $0.name != target.id }
        guard !report.payloads.isEmpty else {
            throw ControlError(
                .notFound,
                "there is no declaration, validation or transformation \"\(target.id)\"; sluice ctl payloads lists them"
            )
        }
        return report
    }.unredacted
}

extension PayloadCheckRecord {
    init(_ status: CheckStatus, node: String, _ caller: Caller) {
        let totals = status.totals
        let errors = totals.latestErrors.map {
            Failure(
                at: $0.milliseconds, node: node, messageId: $0.id, topic: $0.topic, clientid: $0.clientID,
                path: caller.seesPayloads ? $0.fault.path : nil, reason: caller.seesPayloads ? $0.fault.reason : nil,
                offset: $0.fault.offset)
        }
        self.init(
            id: status.id, name: status.name, kind: status.kind, topics: status.topics,
            format: status.declaration?.format.rawValue, schema: status.declaration?.schemaName,
            message: status.declaration?.messageName, onInvalid: status.onInvalid.rawValue, checked: totals.checked,
            invalid: totals.invalid, rejected: totals.rejected, latestErrors: errors)
    }

    fileprivate mutating func add(_ other: PayloadCheckRecord) {
        checked += other.checked
        invalid += other.invalid
        rejected += other.rejected
        latestErrors = Array((latestErrors + other.latestErrors).sorted { $0.at > $1.at }.prefix(CheckTotals.maxErrors))
    }
}

extension PayloadReport {
    fileprivate init(_ gathered: Gathered<[PayloadCheckRecord]>) {
        var records: [PayloadCheckRecord] = []
        var positions: [String: Int] = [:]
        for record in gathered.values.joined() {
            if let position = positions[record.id] {
                records[position].add(record)
            } else {
                positions[record.id] = records.count
                records.append(record)
            }
        }
        self.init(payloads: records, missingNodes: gathered.missingNodes)
    }
}
