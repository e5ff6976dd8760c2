package import ConfigSchema

/// `tables.<name>`. Beyond EMQX.
package enum TableFields {
    enum ColumnType: String, Sendable, CaseIterable { case string, int, float, bool }

    static let maxRows = 1_000_000

    static let key = Field(
        "key", .nonEmptyString, .required, hotReload: true, doc: "The column that `lookup` compares.")
    package static let file = Field(
        "file", .nonEmptyString, hotReload: true, doc: "A CSV file, or a YAML or JSON list; relative to the rule file.")
    package static let rows = Field("rows", .any, hotReload: true, doc: "A list of mappings, instead of a file.")
    static let types = Field(
        "types", .map(FieldType<ColumnType>.choice), default: [], hotReload: true,
        doc: "The type of each column: string, int, float or bool. Other CSV columns are strings.")
    static let encoding = Field(
        "encoding", FieldType<TextDecoding.Encoding>.choice, default: .utf8, hotReload: true,
        doc: "The encoding of a CSV file without a byte order mark.")

    package static let all = FieldSet("tables", [key, file, rows, types, encoding]) { values, context in
        guard values.isSet(file) == values.isSet(rows) else { return }
        context.report(values.node.problem(.conflict, "a table needs either \"file\" or \"rows\""))
    }
}
