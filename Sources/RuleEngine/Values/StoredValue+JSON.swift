extension StoredValue {
    /// Nil if the bytes are not JSON.
    package init?(json bytes: [UInt8]) {
        // The value's escaped strings lie in the arena until they are copied.
        let arena = Arena()
        let decoded = withExtendedLifetime(arena) {
            bytes.withUnsafeBytes { bytes in (try? JSON.decode(bytes, in: arena)).map { StoredValue($0) } }
        }
        guard let decoded else { return nil }
        self = decoded
    }
}
