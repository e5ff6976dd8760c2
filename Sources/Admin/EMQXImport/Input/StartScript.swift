import ConfigSchema
import EMQXSyntax

/// Turns a container's variables into settings, as EMQX and its start scripts do. [EMQX bin/emqx, docker-entrypoint.sh]
struct StartScript {
    private var variables: [String: Variable]
    /// `legacy` or `hardened`; nil if it is not set.
    let securityProfile: String?

    /// - Parameter list: later ones override earlier ones.
    init(_ list: [Variable]) {
        variables = Dictionary(list.map { ($0.name, $0) }) { $1 }
        securityProfile = variables.removeValue(forKey: "EMQX_SECURITY_PROFILE").flatMap(\.unlessEmpty)?.value
    }

    var values: [String: String] { variables.mapValues(\.value) }

    /// In the order in which they apply.
    func settings() throws -> [Setting] {
        var rest = variables
        func take(_ name: String) -> Variable? { rest.removeValue(forKey: name).flatMap(\.unlessEmpty) }
        func node(_ key: String, _ value: String, _ place: Place) -> Setting {
            .nested(["node", key], Setting.text(value).placed(at: place))
        }
        var settings: [Setting] = []
        if let cookie = [take("EMQX_NODE_COOKIE"), take("EMQX_NODE__COOKIE")].compactMap({ $0 }).first {
            settings.append(node("cookie", cookie.unquoted, cookie.place))
        }
        if let name = [take("EMQX_NODE_NAME"), take("EMQX_NODE__NAME")].compactMap({ $0 }).first {
            settings.append(node("name", name.unquoted, name.place))
        } else if let host = take("EMQX_HOST") {
            settings.append(node("name", "\(take("EMQX_NAME")?.value ?? "emqx")@\(host.value)", host.place))
        }
        // In the order of their names, `EMQX_AUTHENTICATION` comes before `EMQX_AUTHENTICATION__1__SECRET`.
        return try rest.sorted { $0.key < $1.key }.compactMap { try $0.value.setting() } + settings
    }
}

extension Variable {
    fileprivate var unlessEmpty: Variable? { value.isEmpty ? nil : self }
    fileprivate var unquoted: String { value.wholeMatch(of: /"(.*)"/).map { String($0.1) } ?? value }

    /// What it sets in EMQX's configuration; nil if it is not EMQX's, or is empty.
    fileprivate func setting() throws -> Setting? {
        guard name.hasPrefix("EMQX_"), !value.allSatisfy(\.isWhitespace) else { return nil }
        let path = name.dropFirst("EMQX_".count).lowercased().split(separator: "__").map(String.init)
        guard (1...InputBudget.maxDepth).contains(path.count) else { return nil }
        // As in EMQX, what is not HOCON is a text. An unquoted text keeps its spaces, `#` and `//`.
        let isHOCON =
            value.first { !$0.isWhitespace }.map("{[\"".contains) == true || !value.contains { " #/".contains($0) }
        let parsed = isHOCON ? try? HOCONParser.value(SourceFile(name: name, text: value)) : nil
        let isStructure = path.count == 1 || path.last == "sources" || Int(path.last ?? "") != nil
        if parsed == nil, isStructure, value.hasPrefix("[{") || value.hasPrefix("{") {
            throw ImportFailure(
                .malformedInput, "the value of \(name) is not valid HOCON",
                hint: "check its brackets, commas and quotes",
                at: place)
        }
        return .nested(path, (parsed ?? .text(value)).placed(at: place))
    }
}
