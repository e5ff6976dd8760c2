import RuleEngine

/// The schemas and typed topics of the functions' examples and of the diagnostics' cases.
enum SampleSchemas {
    static func catalog() throws -> PayloadCatalog {
        let parts = ProtobufSchema(
            messages: [
                ProtobufMessageDescriptor(name: "fleet.Battery", fields: [.init("level", 1, .uint32, .implicit)]),
                ProtobufMessageDescriptor(
                    name: "fleet.State",
                    fields: [
                        .init("battery", 1, .message("fleet.Battery")), .init("top_speed", 2, .double, .implicit),
                        .init("spares", 3, .message("fleet.Battery"), .repeated),
                        .init("gear", 4, .enumeration("fleet.Gear"), .implicit),
                    ]),
            ], enums: [ProtobufEnumDescriptor(name: "fleet.Gear", values: [("PARKED", 0), ("DRIVE", 1)])],
            topLevelNames: ["fleet.Battery", "fleet.State"])
        let text =
            #"{"type":"object","properties":{"sku":{"type":"string"},"quantity":{"type":"integer","minimum":1}}}"#
        let order = try JSONSchemaValidator(main: "order.json", files: ["order.json": Array(text.utf8)])
        return PayloadCatalog(
            schemas: ["parts": .protobuf(parts), "order": .json(order)],
            declarations: [
                PayloadDeclaration(
                    name: "vehicles", topics: ["car/+/state"], format: .protobuf,
                    message: parts.codec(named: "fleet.State")),
                PayloadDeclaration(name: "meters", topics: ["meter/#"], format: .cbor),
                PayloadDeclaration(name: "orders", topics: ["shop/orders"], format: .json, validator: order),
            ])
    }

    static func options() throws -> CompileOptions { CompileOptions(resources: RuleResources(payloads: try catalog())) }
}
