/// An entry of the schema registry.
package enum PayloadSchema: Sendable {
    case protobuf(ProtobufSchema)
    case json(JSONSchemaValidator)
}
