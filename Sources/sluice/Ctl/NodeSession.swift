import Access
import ArgumentParser
import Buffers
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

    /// Prints a whole list, of which it holds one page at a time.
    func list<Request, Item>(
        _ operation: ControlOperation<Request, Page<Item>>, _ request: (Window) -> Request, cursor: (Item) -> [String],
        text: ([Item]) -> String
    ) throws {
        var last: [String]?
        var missing: Set<String> = []
        while true {
            let window = Window(limit: Window.maxLimit, isLocal: !isClusterWide, after: last, countLimit: 0)
            let page = try client.run(operation, request(window))
            missing.formUnion(page.missingNodes)
            guard let item = page.data.last else { break }
            if isJSON {
                // The page's items without its own brackets.
                Console.write(
                    (last == nil ? "[" : ",").utf8
                        + (try ControlJSON.encode(page.data, pretty: true)).dropFirst().dropLast(2))
            } else {
                write(text(page.data))
            }
            last = cursor(item)
            guard page.count > window.limit else { break }
        }
        if last == nil { try print([Item](), text: text([])) } else if isJSON { Console.write("\n]\n") }
        try reportMissing(missing.sorted().map { "\($0) did not answer" })
        try noteOtherNodes()
    }

    /// For a list of what each node has for itself.
    func list<Request, Item>(
        _ operation: ControlOperation<Request, [Item]>, _ request: Request,
        completing: ([Item]) throws -> [Item] = { $0 }, text: ([Item]) -> String
    ) throws {
        try show(operation, request, completing: completing, text: text)
        try noteOtherNodes()
    }

    /// Tells a person that a list covers only one node of a cluster.
    private func noteOtherNodes() throws {
        guard !isClusterWide, !isJSON, Terminal.isForPeople(2),
            let nodes = try client.run(ClusterOperations.status, Empty()).nodes, nodes.count > 1,
            let own = nodes.first(where: \.isSelf)
        else { return }
        Problems.print(line: "This covers only \(own.node.escaped). Add --all-nodes for all \(nodes.count) nodes.")
    }

    func print(_ json: any Encodable, text: String) throws {
        guard isJSON else { return write(text) }
        Console.write(try ControlJSON.encode(json, pretty: true) + "\n".utf8)
    }

    /// On a terminal, no text from a client, a receiver or a rule can move the cursor or change colours.
    private func write(_ text: String) {
        var text = text
        if Terminal.isForPeople() {
            text = text.utf8.split(separator: UInt8(ascii: "\n"), omittingEmptySubsequences: false).map { line in
                line.split(separator: UInt8(ascii: "\t"), omittingEmptySubsequences: false)
                    .map { TextTable.measured(String(decoding: $0, as: UTF8.self)).text }.joined(separator: "\t")
            }.joined(separator: "\n")
        }
        Console.write(text)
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

    /// Aligned columns of escaped cells, below the titles in the first row.
    /// - Parameter last: the role of the last column on a terminal.
    static func table(_ rows: [[String]], last: Cell.Role = .main) -> String {
        guard Terminal.isForPeople(), rows.count > 1 else { return TextTable(fitting: rows).lines(rows) }
        let cells = rows.dropFirst().map { row in
            zip(rows[0], row).map { Cell($0, $1, $0 == rows[0].last ? last : .main) }
        }
        return TerminalTable(cells).text
    }

    /// A count in a line that scripts read, which has the singular only on a terminal.
    static func count(_ number: Int, _ noun: String) -> String {
        Terminal.isForPeople() ? number.counting(noun) : "\(number) \(noun)s"
    }

    /// An RFC 3339 time for a table: without its fraction of a second, and with `Z` for UTC.
    static func shortTime(_ time: String) -> String {
        let zone = time.dropFirst(19).drop { $0 == "." || $0.isNumber }
        return "\(time.prefix(19))\(zone == "+00:00" ? "Z" : zone)"
    }

    /// What people call the alarm `kind:id`. `ctl alarms deactivate` accepts it.
    static func alarmName(_ name: String) -> String {
        guard let colon = name.firstIndex(of: ":") else { return name }
        return String(name[...colon]) + ShortForm.naming(String(name[colon...].dropFirst()))
    }

    static func time(_ milliseconds: some BinaryInteger) -> String {
        Timestamp.rfc3339(milliseconds: Int64(milliseconds))
    }
}
