extension String {
    package var bytes: [UInt8] { Array(utf8) }
}
