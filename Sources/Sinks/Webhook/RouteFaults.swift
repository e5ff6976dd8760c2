import Dispatcher
import HTTPClient

/// Recognises the responses that a URL gives to every row if it is wrong, or while its receiver is being deployed. 410 is not
/// one of them: it says that the refusal is permanent.
enum RouteFaults {
    private static let maxLocationLength = 300

    /// - Returns: the cause and the next step; nil for another status.
    static func cause(of response: HTTPResponse, status: Int, mask: SecretMask) -> String? {
        var cause = "HTTP status \(status)"
        let step: String
        switch status {
        case 404: step = "check the URL's path, and that the receiver is deployed"
        case 405: step = "check the action's method and the URL's path"
        case 301, 302, 303, 307, 308:
            if let url = response.redirectURL { cause += ", a redirect to \(shown(url, mask))" }
            step =
                status == 302 || status == 303
                ? "correct the URL or the credentials, or list \(status) in success_status if it confirms a row"
                : "correct the URL"
        default: return nil
        }
        return "\(cause); if every row gets it, \(step)"
    }

    /// A site that redirects to its login or maintenance page answers 200 there, without having taken the row.
    /// - Returns: a pause if the response to a temporary redirect is a web page.
    static func verdict(afterTemporaryRedirect response: HTTPResponse) -> Verdict? {
        let start = String(decoding: response.body.prefix(256), as: UTF8.self).lowercased().drop(while: \.isWhitespace)
        guard start.hasPrefix("<!doctype html") || start.hasPrefix("<html") else { return nil }
        let reason = "a temporary redirect leads to a web page, such as a login; correct the URL or the credentials"
        return .paused(reason: reason, fault: .setup)
    }

    /// Without the login and the query, which may hold a session's token or a part of the row.
    private static func shown(_ url: String, _ mask: SecretMask) -> String {
        let masked = mask.masking(url).replacing(#/^(\w+://)[^/?#]*@/#) { $0.1 }
        let start = masked.prefix { $0 != "?" && $0 != "#" && $0.isASCII && $0 > " " }.prefix(maxLocationLength)
        return start + (start.count < masked.count ? "…" : "")
    }
}
