import Access
import Archive
import Broker
package import JSONTree
package import Membership
import RowQueue

/// Why an operation failed. The message is for people and names the next step.
package struct ControlError: Error, Sendable, Codable, CustomStringConvertible {
    /// The raw values are the `code` of the API's error responses.
    package enum Kind: String, Sendable, Codable, CaseIterable {
        /// The request is malformed.
        case invalid = "INVALID_PARAMETER"
        /// The request is well-formed, but what it asks for cannot be done.
        case rejected = "BAD_REQUEST"
        case unauthenticated = "BAD_API_KEY_OR_SECRET"
        case forbidden = "UNAUTHORIZED_ROLE"
        case notFound = "NOT_FOUND"
        case alreadyExists = "ALREADY_EXISTS"
        case conflict = "CONFLICT"
        case readOnly = "MANAGED_BY_FILE"
        case tooLarge = "EXCEED_LIMIT"
        case busy = "TOO_MANY_REQUESTS"
        /// A quorum, a node or a shard did not answer. A change may have been made.
        case unavailable = "SERVICE_UNAVAILABLE"
        case failed = "INTERNAL_ERROR"
        /// The command line got no answer from the node.
        case unreachable = "UNREACHABLE"
    }

    package var kind: Kind
    package var message: String
    /// Further members of the error response.
    package var details: [String: JSONValue]

    package init(_ kind: Kind, _ message: String, details: [String: JSONValue] = [:]) {
        self.kind = kind
        self.message = message
        self.details = details
    }

    package init(_ failure: MetaFailure) {
        switch failure {
        case .refused, .outcomeUnknown: self.init(.unavailable, failure.description)
        case .conflict: self.init(.conflict, failure.description)
        case .notFound: self.init(.notFound, failure.description)
        }
    }

    package init(_ error: any Error) {
        switch error {
        case let error as ControlError: self = error
        case let failure as MetaFailure: self.init(failure)
        case let failure as SinkFailure: self.init(.rejected, failure.reason)
        case let failure as ArchiveError: self.init(.rejected, failure.description)
        case let timeout as ShardTimeout: self.init(.unavailable, "\(timeout)\nNext: try again")
        case let failure as AccessFailure:
            switch failure.kind {
            case .invalid: self.init(.rejected, failure.description)
            case .notFound: self.init(.notFound, failure.description)
            case .alreadyExists: self.init(.alreadyExists, failure.description)
            case .readOnly: self.init(.readOnly, failure.description)
            case .forbidden: self.init(.forbidden, failure.description)
            case .unavailable: self.init(.unavailable, failure.description)
            }
        default: self.init(.failed, "\(error)")
        }
    }

    package var description: String { message }

    package static let noCluster = ControlError(
        .rejected,
        "the node runs without a cluster\nNext: add `cluster: {close_listeners: true}` to its configuration and restart it"
    )
}
