import RuleEngine

/// The schemas of the typed rows. The rule engine has no `.proto` compiler, so `Payloads/vehicle.proto` is repeated here.
enum VehicleSchemas {
    static let protobuf = ProtobufSchema(
        messages: [
            ProtobufMessageDescriptor(
                name: "fleet.State",
                fields: [
                    .init("vin", 1, .string, .implicit), .init("time", 2, .int64, .implicit),
                    .init("speed", 3, .float, .implicit), .init("gear", 4, .enumeration("fleet.Gear"), .implicit),
                    .init("battery", 5, .message("fleet.Battery")), .init("position", 6, .message("fleet.Position")),
                    .init("tires", 7, .message("fleet.Tire"), .repeated), .init("odometer", 8, .uint32, .implicit),
                    .init("locked", 9, .bool, .implicit), .init("driver", 10, .string, .implicit),
                    .init("firmware", 11, .string, .implicit), .init("warnings", 12, .string, .repeated),
                ]),
            ProtobufMessageDescriptor(
                name: "fleet.Battery",
                fields: [
                    .init("level", 1, .uint32, .implicit), .init("voltage", 2, .float, .implicit),
                    .init("current", 3, .sint32, .implicit), .init("charging", 4, .bool, .implicit),
                    .init("temperatures", 5, .sint32, .repeated),
                ]),
            ProtobufMessageDescriptor(
                name: "fleet.Position",
                fields: [
                    .init("latitude", 1, .double, .implicit), .init("longitude", 2, .double, .implicit),
                    .init("heading", 3, .uint32, .implicit),
                ]),
            ProtobufMessageDescriptor(
                name: "fleet.Tire",
                fields: [.init("pressure", 1, .float, .implicit), .init("temperature", 2, .sint32, .implicit)]),
        ],
        enums: [
            ProtobufEnumDescriptor(
                name: "fleet.Gear", values: [("PARK", 0), ("REVERSE", 1), ("NEUTRAL", 2), ("DRIVE", 3)])
        ], topLevelNames: ["fleet.State", "fleet.Battery", "fleet.Position", "fleet.Tire"])

    /// About 200 bytes that match ``orderSchema``.
    static let order = """
        {"id":"ord-000482","customer":"c-10042","time":1700000000123,"status":"paid","total":86.4,"express":false,\
        "items":[{"sku":"A-1001","count":2,"price":19.9},{"sku":"B-2040","count":1,"price":46.6}]}
        """

    static let orderSchema = """
        {"type": "object", "required": ["id", "time", "status", "items"], "additionalProperties": false,
         "properties": {
          "id": {"type": "string", "maxLength": 32}, "customer": {"type": "string"},
          "time": {"type": "integer", "minimum": 0}, "status": {"enum": ["new", "paid", "sent"]},
          "total": {"type": "number", "minimum": 0}, "express": {"type": "boolean"},
          "items": {"type": "array", "minItems": 1, "items": {
           "type": "object", "required": ["sku", "count"],
           "properties": {
            "sku": {"type": "string"}, "count": {"type": "integer", "minimum": 1}, "price": {"type": "number"}}}}}}
        """
}
