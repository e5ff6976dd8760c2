/// How much is read before a text counts as an attack or a mistake.
package struct YAMLLimits: Sendable {
    package var bytes = 16 * 1024 * 1024
    package var depth = 64
    package var nodes = 1_000_000
    /// Nodes that aliases and merges may add, over all documents of a file.
    package var expandedNodes = 100_000
    /// Bytes of text that they may add.
    package var expandedBytes = 16 * 1024 * 1024

    package init() {}
}

/// The documents of a text and everything that is wrong with it. After a syntax error the documents in front of it are
/// there.
package struct YAMLParseResult: Sendable {
    package var documents: [YAMLNode]
    package var problems: [ConfigProblem]
}

/// YAML 1.2 (and so JSON) over libyaml's events: keys unique, aliases and `<<` merges expanded, every node with its place.
package struct YAMLParser {
    private let source: SourceFile
    private let limits: YAMLLimits
    private let stream: YAMLEventStream
    private var problems: [ConfigProblem] = []
    private var anchors: [String: (node: YAMLNode, size: Size)] = [:]
    private let suggestions = SuggestionBudget()
    private var nodeCount = 0
    /// All that aliases have added.
    private var expanded = Size()

    /// The size of a tree with its aliases expanded.
    private struct Size {
        var nodes = 0
        var bytes = 0
        var height = 0

        mutating func add(_ sibling: Size) {
            nodes += sibling.nodes
            bytes += sibling.bytes
            height = max(height, sibling.height)
        }
    }

    /// Ends the reading of a text; the problem is recorded already.
    private enum Stop: Error { case syntax(YAMLSyntaxError), recorded }

    private static let splitHint = "split it into several files"

    package static func parse(_ source: SourceFile, limits: YAMLLimits = YAMLLimits()) -> YAMLParseResult {
        if source.bytes.count > limits.bytes {
            let problem = ConfigProblem(
                .limit, "the file has more than \(limits.bytes) bytes", hint: Self.splitHint, in: source,
                at: SourcePosition(line: 1, column: 1), showsSource: false)
            return YAMLParseResult(documents: [], problems: [problem])
        }
        if let problem = YAMLText.encodingProblem(source) { return YAMLParseResult(documents: [], problems: [problem]) }
        var parser = YAMLParser(source: source, limits: limits)
        let documents = parser.documents()
        return YAMLParseResult(documents: documents, problems: parser.problems.sortedByPlace())
    }

    private init(source: SourceFile, limits: YAMLLimits) {
        self.source = source
        self.limits = limits
        stream = YAMLEventStream(source)
    }

    private mutating func documents() -> [YAMLNode] {
        var documents: [YAMLNode] = []
        do throws(Stop) {
            while true {
                let event = try next()
                switch event.kind {
                case .streamEnd: return documents
                case .streamStart, .documentEnd: continue
                case .documentStart: anchors = [:]
                default: documents.append(try node(event, depth: 1).node)
                }
            }
        } catch {
            if case .syntax(let syntax) = error { problems.append(syntax.problem(in: source)) }
        }
        return documents
    }

    private func next() throws(Stop) -> YAMLEvent {
        do { return try stream.next() } catch { throw .syntax(error) }
    }

    /// The node that begins with an event, and its size.
    private mutating func node(_ event: YAMLEvent, depth: Int) throws(Stop) -> (node: YAMLNode, size: Size) {
        nodeCount += 1
        if nodeCount > limits.nodes {
            throw stop(.limit, "the file has more than \(limits.nodes) values", event, Self.splitHint)
        }
        try check(depth: depth, event)
        if case .alias(let name) = event.kind { return try alias(name, event, depth: depth) }
        var made = YAMLNode(
            .scalar(""), style: .plain, source: source, start: contentStart(event),
            end: source.position(ofScalar: event.end), tag: event.tag)
        var size = Size()
        switch event.kind {
        case .scalar(let text, let style):
            made.content = .scalar(text)
            size.bytes = text.utf8.count
            made.style = style
        case .sequenceStart(let style):
            made.style = style
            size = try sequence(depth, &made)
        case .mappingStart(let style):
            made.style = style
            size = try mapping(depth, &made)
        default: throw stop(.syntax, "a value is expected here", event)
        }
        checkTag(made)
        size.nodes += 1
        size.height += 1
        if let anchor = event.anchor { anchors[anchor] = (made, size) }
        return (made, size)
    }

    /// Reads the items of `owner` and returns their size.
    private mutating func sequence(_ depth: Int, _ owner: inout YAMLNode) throws(Stop) -> Size {
        var items: [YAMLNode] = []
        var size = Size()
        while true {
            let event = try next()
            if case .sequenceEnd = event.kind {
                owner.end = source.position(ofScalar: event.end)
                owner.content = .sequence(items)
                return size
            }
            let item = try node(event, depth: depth + 1)
            items.append(item.node)
            size.add(item.size)
        }
    }

    /// Reads the entries of `owner` and returns their size.
    private mutating func mapping(_ depth: Int, _ owner: inout YAMLNode) throws(Stop) -> Size {
        var builder = YAMLMappingBuilder()
        var size = Size()
        while true {
            let event = try next()
            if case .mappingEnd = event.kind {
                owner.end = source.position(ofScalar: event.end)
                owner.content = .mapping(builder.finish())
                problems += builder.problems
                return size
            }
            let key = try node(event, depth: depth + 1)
            let value = try node(try next(), depth: depth + 1)
            size.add(key.size)
            size.add(value.size)
            builder.add(key.node, value.node)
        }
    }

    private mutating func alias(
        _ name: String, _ event: YAMLEvent, depth: Int
    ) throws(Stop) -> (node: YAMLNode, size: Size) {
        guard let (node, size) = anchors[name] else {
            let near = suggestions.nearest(to: name, among: anchors.keys).map { "did you mean \"*\($0)\"?" }
            problems.append(problem(.alias, "the alias \"*\(name)\" has no anchor before it", event, hint: near))
            let place = source.position(ofScalar: event.start)
            let empty = YAMLNode(.scalar(""), style: .plain, source: source, start: place, end: place)
            return (empty, Size(nodes: 1, height: 1))
        }
        try check(depth: depth + size.height - 1, event)
        expanded.add(size)
        let hint = "use fewer aliases, or anchor a smaller value"
        if expanded.nodes > limits.expandedNodes {
            throw stop(.alias, "aliases expand to more than \(limits.expandedNodes) values", event, hint)
        }
        if expanded.bytes > limits.expandedBytes {
            throw stop(.alias, "aliases expand to more than \(limits.expandedBytes) bytes", event, hint)
        }
        return (node, size)
    }

    private mutating func check(depth: Int, _ event: YAMLEvent) throws(Stop) {
        guard depth > limits.depth else { return }
        throw stop(.limit, "values are nested deeper than \(limits.depth) levels", event, "flatten them")
    }

    private mutating func checkTag(_ node: YAMLNode) {
        guard let tag = node.tag, tag != "!" else { return }
        let name = tag.hasPrefix("tag:yaml.org,2002:") ? String(tag.dropFirst(18)) : tag
        let fits: Bool
        switch (name, node.kind) {
        case ("str", .scalar), ("seq", .sequence), ("map", .mapping): fits = true
        case ("int", .scalar):
            switch node.scalar {
            case .int, .bigInteger: fits = true
            default: fits = false
            }
        case ("bool", .scalar): if case .bool = node.scalar { fits = true } else { fits = false }
        case ("null", .scalar): fits = node.isNull
        case ("float", .scalar):
            switch node.scalar {
            case .float, .int, .bigInteger: fits = true
            default: fits = false
            }
        default:
            problems.append(node.problem(.tag, "the tag \"\(name)\" is not supported"))
            return
        }
        if !fits { problems.append(node.problem(.tag, "the value does not match its tag \"!!\(name)\"")) }
    }

    /// Where the content begins, behind an anchor and a tag.
    private func contentStart(_ event: YAMLEvent) -> SourcePosition {
        let start = source.position(ofScalar: event.start)
        guard event.anchor != nil || event.tag != nil else { return start }
        let end = source.byteOffset(of: source.position(ofScalar: event.end))
        let offset = YAMLText.skipProperties(source.bytes, from: source.byteOffset(of: start), to: end)
        return source.position(ofByte: offset)
    }

    private func problem(_ code: ProblemCode, _ message: String, _ event: YAMLEvent, hint: String? = nil)
        -> ConfigProblem
    {
        ConfigProblem(code, message, hint: hint, in: source, at: source.position(ofScalar: event.start))
    }

    private mutating func stop(_ code: ProblemCode, _ message: String, _ event: YAMLEvent, _ hint: String? = nil)
        -> Stop
    {
        problems.append(problem(code, message, event, hint: hint))
        return .recorded
    }
}
