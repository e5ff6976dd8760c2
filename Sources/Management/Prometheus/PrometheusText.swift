/// Prometheus' text format: families in the order in which they came, each with its type once.
///
/// [Prometheus exposition formats, text format 0.0.4]
struct PrometheusText {
    enum Kind: String { case counter, gauge, histogram }

    static let contentType = "text/plain; version=0.0.4; charset=utf-8"

    private var families: [(name: String, kind: Kind, samples: String)] = []
    private var places: [String: Int] = [:]

    mutating func add(
        _ name: String, _ kind: Kind, _ labels: [(name: String, value: String)], _ value: Double, suffix: String = ""
    ) {
        let place = places[name] ?? families.count
        if place == families.count {
            places[name] = place
            families.append((name, kind, ""))
        }
        let list = labels.map { "\($0.name)=\"\(Self.escaped($0.value))\"" }.joined(separator: ",")
        // Whole numbers without a point, as far as a Double has them all.
        let number = Int(exactly: value).map { "\($0)" } ?? "\(value)"
        families[place].samples += "\(name)\(suffix)\(list.isEmpty ? "" : "{\(list)}") \(number)\n"
    }

    /// - Parameter counts: one per bound, not cumulative, and one more for what exceeds the last bound.
    mutating func addHistogram(
        _ name: String, _ labels: [(name: String, value: String)], bounds: [Double], counts: [Int], sum: Double
    ) {
        var total = 0
        for (bound, count) in zip(bounds.map { "\($0)" } + ["+Inf"], counts) {
            total += count
            add(name, .histogram, labels + [("le", bound)], Double(total), suffix: "_bucket")
        }
        add(name, .histogram, labels, sum, suffix: "_sum")
        add(name, .histogram, labels, Double(total), suffix: "_count")
    }

    var text: String { families.map { "# TYPE \($0.name) \($0.kind.rawValue)\n\($0.samples)" }.joined() }

    /// Of EMQX's dotted names: what a metric may be called.
    static func name(_ name: String) -> String {
        String(name.map { $0.isASCII && ($0.isLetter || $0.isNumber) ? $0 : "_" })
    }

    private static func escaped(_ value: String) -> String {
        value.unicodeScalars.map { scalar in
            switch scalar {
            case "\\": "\\\\"
            case "\"": "\\\""
            case "\n": "\\n"
            default: String(scalar)
            }
        }.joined()
    }
}
