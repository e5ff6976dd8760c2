import Control
import JSONTree

/// An error response: `{"code": …, "message": …}`.
struct APIError: Error {
    var status: Int
    var code: String
    var message: String
    var details: [String: JSONValue] = [:]

    init(_ status: Int, _ code: String, _ message: String) {
        self.status = status
        self.code = code
        self.message = message
    }

    init(_ error: any Error) {
        switch error {
        case let error as APIError: self = error
        case let failure as APIAuthenticator.Failure: self.init(authentication: failure)
        default:
            let error = ControlError(error)
            self.init(Self.status(error.kind), error.kind.rawValue, error.message)
            details = error.details
        }
    }

    private init(authentication failure: APIAuthenticator.Failure) {
        switch failure {
        case .badPassword: self.init(401, "BAD_USERNAME_OR_PWD", "the user name or the password is wrong")
        case .badKey:
            self.init(
                401, "BAD_API_KEY_OR_SECRET", "the API key or its secret is wrong, or the key is disabled or expired")
        case .badToken: self.init(401, "BAD_TOKEN", "the token is invalid\nNext: POST /api/v5/login")
        case .expiredToken: self.init(401, "TOKEN_TIME_OUT", "the token has expired\nNext: POST /api/v5/login")
        case .badSetupToken:
            self.init(
                401, "BAD_SETUP_TOKEN",
                "the setup link is wrong, expired, used, or from another node\nNext: sluice ctl admins add NAME")
        case .tooManyAttempts:
            self.init(429, ControlError.Kind.busy.rawValue, "too many failed attempts\nNext: wait a minute")
        }
    }

    private static func status(_ kind: ControlError.Kind) -> Int {
        switch kind {
        case .invalid, .rejected: 400
        case .unauthenticated: 401
        case .forbidden: 403
        case .notFound: 404
        case .alreadyExists, .conflict, .readOnly: 409
        case .tooLarge: 413
        case .busy: 429
        case .failed: 500
        case .unavailable, .unreachable: 503
        }
    }

    var reply: HTTPReply {
        var body = JSONValue.object(details)
        body["code"] = .string(code)
        body["message"] = .string(message)
        // A Basic challenge would make browsers keep the key and send it for other sites' requests.
        let headers: [Int: [String: String]] = [401: ["www-authenticate": "Bearer"], 429: ["retry-after": "1"]]
        return HTTPReply(status: status, headers: headers[status] ?? [:], body: body.encoded())
    }
}
