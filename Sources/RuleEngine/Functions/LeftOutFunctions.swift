/// Functions of EMQX that are known and not there, with what to do instead.
package enum LeftOutFunctions {
    /// Those for Avro and for external schema registries.
    package static let names = ["avro_encode", "avro_decode", "schema_encode_and_tag", "schema_decode_tagged"]

    /// - Returns: nil for a name that is not EMQX's either.
    package static func advice(for name: String) -> String? {
        guard names.contains(name) else { return nil }
        return
            "Avro and an external schema registry are unsupported: use protobuf, or pass the payload on as "
            + "base64_encode(payload) to a webhook that knows the schema"
    }
}
