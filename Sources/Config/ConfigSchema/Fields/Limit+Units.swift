extension Duration {
    /// Whole milliseconds.
    package var inMilliseconds: Int64 { components.seconds * 1000 + components.attoseconds / 1_000_000_000_000_000 }
}

extension Limit where Value == Duration {
    package func milliseconds(or infinite: Int64) -> Int64 { finite?.inMilliseconds ?? infinite }
}

extension Limit where Value == ByteSize {
    package func bytes(or infinite: Int) -> Int { finite?.bytes ?? infinite }
}

extension Limit where Value == Int {
    package func count(or infinite: Int) -> Int { finite ?? infinite }
}
