extension Int {
    /// Formats these bytes for people, rounded down: `512 B`, `64 MB`, `1.5 GB`.
    package var asSize: String {
        guard self >= 1 << 30 else {
            return self >= 1 << 20 ? "\(self >> 20) MB" : self >= 1 << 10 ? "\(self >> 10) KB" : "\(self) B"
        }
        let tenths = (self >> 20) * 10 / 1024
        return "\(tenths / 10).\(tenths % 10) GB"
    }

    /// Formats these milliseconds, rounded down: `12 s`, `5 min`, `2 h 5 min`, `3 d 4 h`, `400 d`.
    package var asDuration: String {
        let (minutes, hours, days) = (self / 60_000, self / 3_600_000, self / 86_400_000)
        if days > 0 { return days < 10 ? "\(days) d \(hours % 24) h" : "\(days) d" }
        if hours > 0 { return "\(hours) h \(minutes % 60) min" }
        return minutes > 0 ? "\(minutes) min" : "\(self / 1000) s"
    }
}
