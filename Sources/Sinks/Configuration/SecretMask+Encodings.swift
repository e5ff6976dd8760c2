import Buffers
import Dispatcher

extension SecretMask {
    /// Hides the secrets as they are, and as a JSON string, a URL or a form holds them.
    convenience init(encodingsOf secrets: [String]) {
        let escapes = [("\\", "\\\\"), ("\"", "\\\""), ("\n", "\\n"), ("\r", "\\r"), ("\t", "\\t")]
        self.init(
            secrets.flatMap { secret in
                // As bytes, because "\r\n" is one character.
                let escaped = escapes.reduce(Array(secret.utf8)) { $0.replacing($1.0.utf8, with: $1.1.utf8) }
                return [
                    secret, String(decoding: escaped, as: UTF8.self), secret.replacing("/", with: "\\/"),
                    PercentEncoding.encode(secret),
                ]
            })
    }
}
