import Access
import ArgumentParser
import ConfigSchema
import Control
import JSONTree
import Management

/// Runs a command's operations and prints their results.
struct NodeSession {
    let client: ControlClient
    let isJSON: Bool
    /// `--all-nodes`.
    let isClusterWide: Bool

    /// - Parameters:
    ///   - completing: adds to a node's response before it is printed.
    ///   - json: what `--json` prints instead of the response itself.
    ///   - merging: makes one response of those of all nodes, unless `--all-nodes` asks for each.
    func show<Request, Response>(
        _ operation: ControlOperation<Request, Response>, _ request: Request,
        completing: (Response) throws -> Response = { $0 }, json: (Response) throws -> any Encodable = { $0 },
        merging: ((Gathered<Response>) throws -> Response)? = nil,
        text: (Response) throws -> String
    ) throws {
        guard isClusterWide else {
            let response = try completing(
                merging.map { try merged(client.gather(operation, request), by: $0) } ?? client.run(operation, request))
            return try print(json(response), text: text(response))
        }
        let gathered = try client.gather(operation, request).requiringAnswer()
        var (items, lines): ([JSONValue], String) = ([], "")
        for answer in gathered.answers {
            let response = try completing(answer.value)
            let value = JSONValue(try ControlJSON.encode(json(response))) ?? .null
            for var item in value.items ?? [value] {
                item["node"] = .string(answer.node)
                items.append(item)
            }
            lines += "== \(answer.node)\n" + (try text(response))
        }
        try print(items, text: lines)
        try reportMissing(
            gathered.failures.filter { $0.error.kind != .notFound }.map { "\($0.node): \($0.error.message)" })
    }

    private func merged<Response>(_ gathered: Gathered<Response>, by merge: (Gathered<Response>) throws -> Response)
        throws -> Response
    {
        // A node that is down must not hide what the others say, such as that a name is unknown.
        if gathered.answers.isEmpty, let refusal = gathered.failures.first(where: { $0.error.kind != .unavailable }) {
            throw refusal.error
        }
        let answers = try gathered.requiringAnswer().answers
        if answers.count == 1, gathered.failures.isEmpty { return answers[0].value }
        let response = try merge(gathered)
        warn(ofMissing: gathered.missingNodes)
        return response
    }

    /// For a result that is useful without those nodes, so the command succeeds.
    func warn(ofMissing nodes: [String]?) {
        guard let nodes, !nodes.isEmpty else { return }
        Problems.print(line: "The result is incomplete: \(nodes.joined(separator: ", ")) did not answer.")
    }

    /// For a change without a result.
    func change<Request>(_ operation: ControlOperation<Request, Done>, _ request: Request) throws {
        try show(operation, request) { Text.done(note: $0.note) }
    }

    /// Prints a whole list, which it fetches page by page.
    func list<Request, Item>(
        _ operation: ControlOperation<Request, Page<Item>>, _ request: (Window) -> Request, cursor: (Item) -> [String],
        empty: String, line: (Item) -> String
    ) throws {
        var (items, missing): ([Item], Set<String>) = ([], [])
        while true {
            let window = Window(
                limit: Window.maxLimit, isLocal: !isClusterWide, after: items.last.map(cursor), countLimit: 0)
            let page = try client.run(operation, request(window))
            items += page.data
            missing.formUnion(page.missingNodes)
            guard page.count > window.limit, !page.data.isEmpty else { break }
        }
        try print(items, text: items.lines(or: empty, line))
        try reportMissing(missing.sorted().map { "\($0) did not answer" })
    }

    func print(_ json: any Encodable, text: String) throws {
        Console.write(isJSON ? try ControlJSON.encode(json, pretty: true) + "\n".utf8 : Array(text.utf8))
    }

    func reportMissing(_ reasons: [String]) throws {
        guard !reasons.isEmpty else { return }
        Problems.print(line: "The result is incomplete:\n" + reasons.joined(separator: "\n"))
        throw ExitCode(1)
    }
}

extension Collection {
    /// One line per element, or a sentence for none.
    func lines(or empty: String? = nil, _ line: (Element) -> String) -> String {
        isEmpty ? empty.map { $0 + "\n" } ?? "" : map { line($0) + "\n" }.joined()
    }
}

extension String {
    func padded(to width: Int) -> String { self + String(repeating: " ", count: Swift.max(0, width - count)) }
}

enum Text {
    static func done(note: String?) -> String { note.map { "ok, but \($0)\n" } ?? "ok\n" }

    /// Indented `name: value` lines, without those that have no value. Values are escaped, so that they cannot control a terminal.
    static func fields(
        width: Int, indent: String = "  ", _ fields: [(name: String, value: (any CustomStringConvertible)?)]
    ) -> String {
        fields.compactMap { name, value in
            value.flatMap {
                $0.description.isEmpty ? nil : "\(indent)\(name.padded(to: width)): \($0.description.escaped)\n"
            }
        }.joined()
    }

    /// Aligned columns of escaped cells.
    static func table(_ rows: [[String]]) -> String { TextTable(fitting: rows).lines(rows) }

    static func time(_ milliseconds: some BinaryInteger) -> String {
        Timestamp.rfc3339(milliseconds: Int64(milliseconds))
    }
}
