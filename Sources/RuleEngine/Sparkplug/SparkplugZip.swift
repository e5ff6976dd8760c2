/// Turns the parallel arrays of property sets and data sets into objects. [EMQX rule-sql: spb_zip_kvs]
struct SparkplugZip {
    let arena: Arena

    func payload(_ payload: Value) throws(EvaluationError) -> Value {
        try SparkplugFields.mapMetrics(of: payload, in: arena) { (_, metric) throws(EvaluationError) in
            var draft = try SparkplugFields.Draft(metric.object, room: 0, in: arena)
            draft.set("properties", try propertySet(metric["properties"], depth: 0))
            let dataSet = SparkplugFields(metric["dataset_value"])
            if let zipped = try zip(dataSet["columns"], dataSet["rows"]) { draft.set("dataset_value", zipped) }
            return draft.object
        }
    }

    private func propertySet(_ set: Value, depth: Int) throws(EvaluationError) -> Value {
        guard depth < JSON.maximumDepth else { throw .depthLimit }
        let fields = SparkplugFields(set)
        let values = try SparkplugFields.map(fields["values"], in: arena) { (_, value) throws(EvaluationError) in
            try property(value, depth: depth + 1)
        }
        return try zip(fields["keys"], values) ?? set
    }

    private func property(_ value: Value, depth: Int) throws(EvaluationError) -> Value {
        guard value.kind == .object else { return value }
        let fields = SparkplugFields(value)
        var draft = try SparkplugFields.Draft(value, room: 0, in: arena)
        draft.set("propertyset_value", try propertySet(fields["propertyset_value"], depth: depth))
        let list = SparkplugFields(fields["propertysets_value"])["propertyset"]
        guard list.kind == .array else { return draft.object }
        let sets = try SparkplugFields.map(list, in: arena) { (_, set) throws(EvaluationError) in
            try propertySet(set, depth: depth)
        }
        draft.set("propertysets_value", sets)
        return draft.object
    }

    /// - Returns: nil unless each value has a key.
    private func zip(_ keys: Value, _ values: Value) throws(EvaluationError) -> Value? {
        guard keys.kind == .array, values.kind == .array, keys.count == values.count,
            keys.elements.allSatisfy(\.isText)
        else { return nil }
        return try arena.object(Swift.zip(keys.elements, values.elements).map { Member(key: $0.bytes, value: $1) })
    }
}
