package import RuleEngine

/// A receiver's response, as far as a reply needs it.
package struct ReceivedResponse: Sendable {
    /// Why the body is left out. Replies carry the raw values.
    package enum Defect: String, Sendable {
        case tooLarge = "response_too_large"
        case incomplete = "response_incomplete"
    }

    package let status: Int
    /// With names in lower case.
    package var headers: [(name: String, value: String)] = []
    package var body: [UInt8] = []
    package var defect: Defect?

    package init(status: Int) { self.status = status }
}

/// What an action has to publish for one row.
package struct Reply {
    /// Nil if there is nothing to publish.
    package var message: RepublishedMessage?
    /// Why the publisher does not get the response. A message then tells it so. Holds no secret and no payload.
    package var problem: String?

    package init(_ message: RepublishedMessage? = nil, problem: String? = nil) {
        self.message = message
        self.problem = problem
    }
}

/// Makes the replies of an action. Immutable; any thread. [ADR-0049]
package protocol ReplyRenderer: AnyObject, Sendable {
    /// Whether its templates use the row.
    var readsRow: Bool { get }

    /// - Parameters:
    ///   - response: nil if the row's last attempt got none.
    ///   - cause: of the row's dead letter; nil if the row was delivered.
    /// - Returns: a message that borrows from the context's arena and from the request.
    func reply(
        to request: ReplyRequest, row: Value, response: ReceivedResponse?, cause: String?, context: TemplateContext
    ) throws(EvaluationError) -> Reply
}
