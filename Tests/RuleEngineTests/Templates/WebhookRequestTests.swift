import Buffers
import Dispatcher
import RowQueue
import RuleEngine
import Sinks
import Testing

enum RenderedRequest {
    static func make(_ settings: WebhookSettings, row: Value, _ bench: Workbench) throws -> RequestPreview {
        let (renderer, output) = (try WebhookRenderer(settings), OutputBuffer())
        let parts = try renderer.render(
            row: row, use: RuleUse(ruleID: "r", undefinedAs: .null), into: output,
            context: TemplateContext(arena: bench.arena))
        var request: RequestPreview?
        if case .request(let rendered) = renderer.preview(parts, of: output) { request = rendered }
        return try #require(request)
    }
}

struct WebhookRequestTests {
    private func request(
        _ path: String = "", row: String = #"{"v":"a/b c"}"#, _ configure: (inout WebhookSettings) -> Void = { _ in }
    ) throws -> RequestPreview {
        let bench = Workbench()
        var settings = WebhookSettings(url: "http://h" + path)
        configure(&settings)
        return try RenderedRequest.make(settings, row: try bench.json(row), bench)
    }

    private func body(_ source: HTTPBodySource, type: String? = nil, row: String) throws -> String? {
        try request(row: row) { settings in
            settings.body = source
            settings.headers = type.map { [("content-type", $0)] } ?? []
        }.body.map { String(decoding: $0, as: UTF8.self) }
    }

    @Test(arguments: [
        ("", "", "/"), ("", "x", "/x"), ("/", "", "/"), ("/b", "/${v}", "/b/a%2Fb%20c"), ("/b/", "", "/b/"),
        ("/b/", "/${v}?q=${v}", "/b/a%2Fb%20c?q=a%2Fb%20c"), ("/b", "?q=1", "/b?q=1"), ("/b/", "?q=1", "/b/?q=1"),
        ("/a b", "x y", "/a%20b/x%20y"), ("/${v}", "", "/a%2Fb%20c"), ("/on/${v}/", "x", "/on/a%2Fb%20c/x"),
        ("/b/?key=${v}", "", "/b/?key=a%2Fb%20c"),
    ])
    func `values in a path are percent-encoded, and the parts joined with one slash`(
        base: String, path: String, expected: String
    ) throws {
        #expect(try request(base) { $0.path = path }.url == "http://h" + expected)
    }

    @Test(arguments: [".", ".."])
    func `a value cannot form a dot segment`(value: String) {
        #expect(failure { _ = try request("/a/${v}/b", row: "{\"v\":\"\(value)\"}") }?.name == "bad_argument")
    }

    @Test func `the last header of a name wins`() throws {
        let headers = try request {
            $0.headers = [("accept", "*/*"), ("X-ID", "1"), ("x-id", "own-${v}")]
        }.headers
        #expect(
            headers.map { "\($0.name): \($0.value)".lowercased() }.sorted() == [
                "accept: */*", "content-type: application/json", "x-id: own-a/b c",
            ])
    }

    @Test func `a body is the row, text or typed JSON, and GET has none`() throws {
        let row = #"{"a":"x\"y","n":1}"#
        #expect(try body(.row, row: row) == row)
        #expect(try body(.text(""), row: row) == "")
        #expect(try body(.json(.object([("a", .template("${a}")), ("n", .template("${n}"))])), row: row) == row)
        #expect(try request { ($0.method, $0.body) = (.get, .text("b")) }.body == nil)
    }

    @Test func `a bare placeholder in a JSON text keeps arrays and small floats`() throws {
        let row = #"{"a":[1,2],"f":1.0e-12}"#
        let text = try #require(try body(.text(#"{"a":${a},"f":${f}}"#), row: row))
        let bench = Workbench()
        #expect(try bench.text(try bench.json(text)) == (try bench.text(try bench.json(row))))
    }

    @Test func `a form's values are encoded`() throws {
        let fields = HTTPBodySource.json(.object([("text", .template("${v}"))]))
        #expect(try body(fields, type: "application/x-www-form-urlencoded", row: #"{"v":"x&y=z"}"#) == "text=x%26y%3Dz")
    }
}
