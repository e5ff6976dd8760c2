/// Prometheus' text format 0.0.4: families in the order in which they were added, each with its help and type.
struct PrometheusText {
    enum Kind: String { case counter, gauge, histogram }
    typealias Labels = [(name: String, value: String)]

    private struct Family {
        let name: String
        let kind: Kind
        let help: String
        var series: [String] = []
    }

    static let contentType = "text/plain; version=0.0.4; charset=utf-8"

    private var families: [Family] = []
    private var indexes: [String: Int] = [:]
    private var values: [String: Double] = [:]

    /// - Parameter combine: for a series that has a value already.
    mutating func add(
        _ name: String, _ kind: Kind, help: String, _ labels: Labels, _ value: Double, suffix: String = "",
        combine: (Double, Double) -> Double = (+)
    ) {
        let index = indexes[name] ?? families.count
        if index == families.count {
            indexes[name] = index
            families.append(Family(name: name, kind: kind, help: help))
        }
        let list = labels.map { "\($0.name)=\"\(Self.escaped($0.value))\"" }.joined(separator: ",")
        let series = name + suffix + (list.isEmpty ? "" : "{\(list)}")
        if values[series] == nil { families[index].series.append(series) }
        values[series] = values[series].map { combine($0, value) } ?? value
    }

    /// - Parameter counts: one per bound, not cumulative, and one more for what exceeds the last bound.
    mutating func addHistogram(
        _ name: String, help: String, _ labels: Labels, bounds: [Double], counts: [Int], sum: Double
    ) {
        var total = 0
        for (bound, count) in zip(bounds.map { "\($0)" } + ["+Inf"], counts) {
            total += count
            add(name, .histogram, help: help, labels + [("le", bound)], Double(total), suffix: "_bucket")
        }
        add(name, .histogram, help: help, labels, sum, suffix: "_sum")
        add(name, .histogram, help: help, labels, Double(total), suffix: "_count")
    }

    var text: String {
        var text = ""
        for family in families {
            text += "# HELP \(family.name) \(family.help)\n# TYPE \(family.name) \(family.kind.rawValue)\n"
            for series in family.series {
                let value = values[series] ?? 0
                text += "\(series) \(Int(exactly: value).map { "\($0)" } ?? "\(value)")\n"
            }
        }
        return text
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
