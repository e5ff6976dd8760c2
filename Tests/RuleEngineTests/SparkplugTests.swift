import Buffers
import RuleEngine
import Testing

@Suite struct `Sparkplug payloads` {
    private static let (node, device) = ("spBv1.0/g/NBIRTH/e", "spBv1.0/g/DBIRTH/e/d")
    private static let data = "spBv1.0/g/DDATA/e/d"

    private let catalog = PayloadCatalog(declarations: [
        PayloadDeclaration(name: "plant", topics: ["spBv1.0/#", "+/spBv1.0/#", "STATE/#"], format: .sparkplug)
    ])

    /// - Parameter metrics: JSON objects with commas between them.
    private func encode(_ metrics: String) throws -> [UInt8] {
        let arena = Arena()
        defer { withExtendedLifetime(arena) {} }
        let value = try JSON.decode(arena.string(#"{"metrics":[\#(metrics)]}"#).bytes, in: arena)
        return Array(try SparkplugCodec.shared.encoded(value, in: arena).bytes)
    }

    /// - Returns: the JSON of the field `r` in each row.
    private func run(_ sql: String, _ payload: [UInt8], topic: String = data, definitions: StoredValue? = nil) throws
        -> [String]
    {
        var resources = RuleResources()
        resources.payloads = catalog
        let (compiled, diagnostics) = CompiledRule.compile(
            sql: sql + #" FROM "spBv1.0/#""#, id: "r", options: CompileOptions(resources: resources))
        let rule = try #require(compiled, "\(diagnostics.map(\.message))")
        let event = DictionaryEvent([
            ("topic", .text(topic)), ("payload", .string(payload)), ("sparkplug_metrics", definitions ?? .undefined),
        ])
        let (context, rows) = (EvaluationContext(node: "n"), RowList())
        defer { withExtendedLifetime(context) {} }
        if case .failed(let error) = rule.evaluate(event, in: context, rows: rows) { throw error }
        return try (0..<rows.count).map { index in
            let output = OutputBuffer()
            try JSON.append(rows[index].member(Value.string("r").bytes), to: output, undefinedAs: .null)
            return output.description
        }
    }

    private func each(_ expression: String, of metrics: String) throws -> [String] {
        try run("FOREACH payload.metrics AS m DO \(expression) AS r", encode(metrics))
    }

    /// The metrics of the last message.
    private func follow(_ messages: (topic: String, metrics: String)...) throws -> [String] {
        var sequence = SparkplugSequence()
        var last: [String] = []
        for (topic, metrics) in messages {
            let payload = try encode(metrics)
            let definitions = sequence.definitions(topic: Array(topic.utf8), payload: payload)
            last = try run("FOREACH payload.metrics AS m DO m AS r", payload, topic: topic, definitions: definitions)
        }
        return last
    }

    @Test(arguments: [
        (#""datatype":1,"int_value":255"#, "-1"), (#""datatype":1,"int_value":4294967168"#, "-128"),
        (#""datatype":2,"int_value":32768"#, "-32768"), (#""datatype":2,"int_value":4294967295"#, "-1"),
        (#""datatype":3,"int_value":2147483648"#, "-2147483648"), (#""datatype":3,"int_value":255"#, "255"),
        (#""datatype":4,"long_value":18446744073709551615"#, "-1"),
        (#""datatype":7,"long_value":4294967295"#, "4294967295"),
        (#""datatype":8,"long_value":18446744073709551615"#, "18446744073709551615"),
        (#""datatype":9,"float_value":23.1"#, "23.1"), (#""datatype":11,"boolean_value":false"#, "false"),
        (#""datatype":17,"bytes_value":"ab""#, #""ab""#), (#""datatype":23,"bytes_value":"\u0001\u0002""#, "[513]"),
        (#""int_value":127"#, "127"), (#""int_value":256"#, "256"), (#""string_value":"on""#, #""on""#),
    ])
    func `a value has the type of its datatype`(fields: String, value: String) throws {
        #expect(try each("m.value", of: "{\(fields)}") == [value])
    }

    @Test(arguments: [
        #""int_value":255"#, #""int_value":4294967295"#, #""long_value":18446744073709551615"#, #""bytes_value":"a""#,
        #""datatype":23,"bytes_value":"abc""#, #""datatype":32,"bytes_value":"abcd""#,
        #""datatype":33,"bytes_value":"abc""#, #""datatype":3"#,
    ])
    func `a value that may be misread is left out`(fields: String) throws {
        #expect(try each("is_null(m.value)", of: "{\(fields)}") == ["true"])
    }

    @Test(arguments: [
        ("Int8Array", "[-23,123]", "E97B"), ("Int16Array", "[-30000,30000]", "D08A3075"),
        ("UInt32Array", "[4294967295]", "FFFFFFFF"), ("Int64Array", "[-2]", "FEFFFFFFFFFFFFFF"),
        ("UInt64Array", "[18446744073709551615]", "FFFFFFFFFFFFFFFF"), ("DateTimeArray", "[258]", "0201000000000000"),
        ("FloatArray", #"[1.5,"Infinity"]"#, "0000C03F0000807F"), ("DoubleArray", "[-2.0]", "00000000000000C0"),
        ("BooleanArray", "[false,false,true,true,false,true,false,false,true]", "090000003480"),
        ("StringArray", #"["AB","","c"]"#, "414200006300"), ("int8array", "[]", ""),
    ])
    func `an array is packed in little-endian order`(datatype: String, value: String, hex: String) throws {
        let metric = #"{"datatype":"\#(datatype)","value":\#(value)}"#
        #expect(try each("m.value", of: metric) == [value])
        #expect(try each("bin2hexstr(m.bytes_value)", of: metric) == ["\"\(hex)\""])
    }

    @Test func `a command has its value in the field of its datatype`() throws {
        let metrics = #"{"datatype":"Int16","value":-2},{"value":true},{"datatype":10,"value":null}"#
        #expect(
            try each("m", of: metrics) == [
                #"{"datatype":2,"int_value":4294967294,"value":-2}"#, #"{"boolean_value":true,"value":true}"#,
                #"{"datatype":10,"is_null":true,"value":null}"#,
            ])
    }

    @Test(arguments: [
        (#""datatype":"Int8","value":128"#, "value"), (#""datatype":"UInt8","value":-1"#, "value"),
        (#""datatype":"Int32","value":1.5"#, "value"), (#""datatype":"FloatArray","value":[1e300]"#, "value"),
        (#""datatype":"StringArray","value":[1]"#, "value"), (#""datatype":"Integer","value":1"#, "datatype"),
        (#""value":1"#, "datatype"), (#""datatype":"Int8","int_value":300"#, "int_value"),
        (#""datatype":1,"int_value":4294967167"#, "int_value"), (#""datatype":5,"int_value":4294967295"#, "int_value"),
        (#""datatype":7,"long_value":4294967296"#, "long_value"),
        (#""properties":{"keys":["k"],"values":[{"type":1,"value":128}]}"#, "properties.values[1].value"),
    ])
    func `a value that does not fit is an error with its path`(fields: String, member: String) {
        let error = #expect(throws: EvaluationError.self) { try encode("{},{\(fields)}") }
        #expect(error.map { PayloadFault($0).path } == "metrics[2].\(member)")
    }

    @Test func `a decoded payload is encoded as it was, unless a value has changed`() throws {
        let metrics = #"{"datatype":1,"int_value":255},{"alias":9,"int_value":1},{"datatype":17,"bytes_value":"a"}"#
        let decoded = try each("m", of: metrics).joined(separator: ",")
        #expect(try encode(decoded) == encode(metrics))
        #expect(try run("SELECT spb_encode(json_decode(payload)) = payload AS r", encode(metrics)) == ["true"])
        #expect(try each("m.int_value", of: #"{"datatype":1,"int_value":255,"value":3}"#) == ["3"])
    }

    @Test func `a negative number on the wire is pointed to value`() {
        let error = #expect(throws: EvaluationError.self) { try encode(#"{"datatype":3,"int_value":-5}"#) }
        #expect(error?.explanation.contains("as `value`") == true)
    }

    @Test func `spb_encode takes a number that does not fit its datatype`() throws {
        let sql = #"SELECT bin2hexstr(spb_encode(json_decode('{"metrics":[{"datatype":1,"int_value":300}]}'))) AS r"#
        #expect(try run(sql, encode("{}")) == [#""1205200150AC02""#])
    }

    @Test(arguments: [
        (#""template_value":{"metrics":[{"name":"rpm","datatype":3,NUMBER}]}"#, "value.metrics[1]"),
        (#""template_value":{"parameters":[{"type":3,NUMBER}]}"#, "template_value.parameters[1]"),
        (
            #""dataset_value":{"types":[7,3],"rows":[{"elements":[{"int_value":1},{NUMBER}]}]}"#,
            "value.rows[1].elements[2]"
        ),
        (#""properties":{"keys":["engLow"],"values":[{"type":3,NUMBER}]}"#, "properties.values[1]"),
    ])
    func `a value inside a metric has its type`(fields: String, path: String) throws {
        let metric = "{" + fields.replacing("NUMBER", with: #""int_value":4294967289"#) + "}"
        #expect(try each("m.\(path).value", of: metric) == ["-7"])
        #expect(try encode(each("m", of: metric)[0]) == encode(metric))
        #expect(try encode("{" + fields.replacing("NUMBER", with: #""value":-7"#) + "}") == encode(metric))
    }

    @Test(arguments: [
        ("spBv1.0/+/DDATA/#", false), ("spBv1.0/+/+/+", false), ("spBv1.0/g/#", false), ("spBv1.0/+/+", true),
        ("spBv1.0/+/#", true), ("site/spBv1.0/STATE/+", true), ("STATE/+", true),
    ])
    func `only a filter that matches STATE messages has their fields`(filter: String, isValid: Bool) {
        var resources = RuleResources()
        resources.payloads = catalog
        let (_, diagnostics) = CompiledRule.compile(
            sql: #"SELECT payload.online AS r FROM "\#(filter)""#, id: "r",
            options: CompileOptions(resources: resources))
        #expect(diagnostics.contains { $0.code == .unknownField } == !isValid)
    }

    @Test func `a metric gets its name and datatype from the birth`() throws {
        let birth = #"{"name":"t","alias":0,"datatype":2},{"name":"n","datatype":1}"#
        let metrics = #"{"alias":0,"int_value":65535},{"name":"n","int_value":254},{"alias":5,"int_value":1}"#
        #expect(
            try follow((Self.device, birth), (Self.data, metrics)) == [
                #"{"alias":0,"datatype":2,"int_value":65535,"name":"t","value":-1}"#,
                #"{"datatype":1,"int_value":254,"name":"n","value":-2}"#,
                #"{"alias":5,"int_value":1,"unknown_alias":true,"value":1}"#,
            ])
    }

    @Test func `an alias never gets the name of another device, session or metric`() throws {
        let (birth, metric) = (#"{"name":"t","alias":1}"#, #"{"alias":1}"#)
        let unknown = [#"{"alias":1,"unknown_alias":true}"#]
        #expect(try follow((Self.device + "2", birth), (Self.node, birth), (Self.data, metric)) == unknown)
        #expect(try follow((Self.device, birth), (Self.node, birth), (Self.data, metric)) == unknown)
        #expect(try follow((Self.device, birth + #",{"name":"u","alias":1}"#), (Self.data, metric)) == unknown)
        #expect(try follow((Self.device, birth), (Self.node + "2", birth), (Self.data, metric)) != unknown)
    }

    @Test func `spb_decode names the aliases of the declared payload`() throws {
        var sequence = SparkplugSequence()
        _ = sequence.definitions(topic: Array(Self.device.utf8), payload: try encode(#"{"name":"t","alias":1}"#))
        let payload = try encode(#"{"alias":1,"int_value":2}"#)
        let definitions = sequence.definitions(topic: Array(Self.data.utf8), payload: payload)
        #expect(
            try run("SELECT spb_decode(payload) AS r", payload, definitions: definitions) == [
                #"{"metrics":[{"alias":1,"int_value":2,"name":"t"}]}"#
            ])
        let other = try encode(#"{"alias":2}"#)
        #expect(try run("SELECT payload.metrics[1].name AS r", other, definitions: definitions) == ["null"])
    }

    @Test func `the metrics that redaction has left keep their names`() throws {
        var sequence = SparkplugSequence()
        let birth = try encode(#"{"name":"t","alias":1},{"name":"u","alias":2}"#)
        _ = sequence.definitions(topic: Array(Self.device.utf8), payload: birth)
        let whole = try encode(#"{"alias":1},{"alias":2}"#)
        let definitions = sequence.definitions(topic: Array(Self.data.utf8), payload: whole)
        let sql = "SELECT payload.metrics[1].name AS r"
        #expect(try run(sql, encode(#"{"alias":2}"#), definitions: definitions) == [#""u""#])
    }

    @Test func `the names of one message are bounded`() throws {
        let arena = Arena()
        let birth = try encode(#"{"name":"\#(String(repeating: "n", count: 40_000))","alias":1}"#)
            .withUnsafeBytes { try SparkplugBirth($0, scratch: arena) }
        let fault = try encode(#"{"alias":1},{"alias":1}"#)
            .withUnsafeBytes { try SparkplugResolution(of: $0, birth: birth, in: arena).fault }
        #expect(fault?.path == "metrics[2].alias")
    }

    @Test func `spb_zip_kvs joins nested property sets and data sets`() throws {
        let set = #"{"keys":["k"],"values":[{"int_value":1}]}"#
        let metric = """
            {"properties":{"keys":["b","a"],"values":[{"propertyset_value":\(set)},
            {"propertysets_value":{"propertyset":[\(set)]}}]},
            "dataset_value":{"num_of_columns":1,"columns":["c"],"rows":[{"elements":[{"int_value":3}]}]}}
            """
        let properties =
            #"{"a":{"propertysets_value":[{"k":{"int_value":1}}]},"b":{"propertyset_value":{"k":{"int_value":1}}}}"#
        #expect(
            try run("SELECT spb_zip_kvs(spb_decode(payload)) AS r", encode(metric)) == [
                #"{"metrics":[{"dataset_value":{"c":{"elements":[{"int_value":3}]}},"properties":\#(properties)}]}"#
            ])
    }

    @Test(arguments: [
        ("spBv1.0/STATE/host", false), ("site/spBv1.0/STATE/host", false), ("STATE/host", false),
        ("spBv1.0/STATE/NDATA/e", true), ("spBv1.0/g/NDATA/STATE", true),
    ])
    func `only STATE messages have no declaration`(topic: String, isDeclared: Bool) {
        #expect(Array(topic.utf8).withUnsafeBytes { catalog.declaration(for: $0) != nil } == isDeclared)
    }

    @Test func `a STATE message is read as JSON`() throws {
        let state = Array(#"{"online":true}"#.utf8)
        #expect(try run("SELECT payload.online AS r", state, topic: "spBv1.0/STATE/host") == ["true"])
    }
}
