/// The releases of EMQX that an input may be from: `5.8.6` is one, `5.8` are several.
package struct EMQXVersion: CustomStringConvertible, Sendable {
    /// Major, minor and patch, as far as they are known.
    private let numbers: [Int]

    static let unknown = EMQXVersion(numbers: [])

    private init(numbers: [Int]) { self.numbers = numbers }

    /// Reads `5`, `5.8`, `v5.8.6` or an image's tag such as `5.8.6-elixir`; nil for `latest`.
    package init?(_ text: some StringProtocol) {
        guard let match = String(text).wholeMatch(of: /[ve]?([0-9]{1,2}(?:\.[0-9]{1,3}){0,2})(?:-.*)?/) else {
            return nil
        }
        numbers = match.1.split(separator: ".").compactMap { Int($0) }
    }

    package var description: String { numbers.map(String.init).joined(separator: ".") }

    /// EMQX 4 has other keys for access control, which would be taken for keys without effect.
    package var isSupported: Bool { isAtLeast(5) != false }

    /// Nil if that depends on a number that is not known.
    func isAtLeast(_ release: Int...) -> Bool? {
        for (index, wanted) in release.enumerated() {
            guard index < numbers.count else { return release[index...].allSatisfy { $0 == 0 } ? true : nil }
            if numbers[index] != wanted { return numbers[index] > wanted }
        }
        return true
    }

    /// Whether `authorization.no_match` defaults to `deny`. [EMQX change 15820]
    var deniesByDefault: Bool? { isAtLeast(6) }

    /// Whether `prometheus.enable_basic_auth` defaults to true. [EMQX change 17437]
    var protectsMetrics: Bool? { isAtLeast(6, 3) }

    /// Whether a leading wildcard of an access rule matches topics that begin with `$`. [EMQX emqx_topic:match_words]
    var wildcardsMatchDollar: Bool? { isAtLeast(5, 8, 2).map(!) }

    /// Whether `{allow, all}` is known to cover topics that begin with `$`. For a while it meant `#`. [EMQX ALL_TOPICS]
    var allCoversDollar: Bool {
        wildcardsMatchDollar == true || isAtLeast(5, 10, 1) == true
            || isAtLeast(5, 8, 9) == true && isAtLeast(5, 9) == false
            || isAtLeast(5, 9, 2) == true && isAtLeast(5, 10) == false
    }

    /// False if the version is known to be older than the file.
    func mayRead(_ fileName: String) -> Bool {
        switch fileName {
        case "base.hocon": isAtLeast(5, 8, 4) != false
        case "auth-built-in-db-bootstrap.csv": isAtLeast(5, 7, 2) != false
        default: true
        }
    }

    /// The first words of a note on a meaning that was chosen because it is the stricter one.
    var uncertainty: String {
        numbers.isEmpty ? "The input does not name its EMQX version" : "The input names only EMQX \(self)"
    }
}
