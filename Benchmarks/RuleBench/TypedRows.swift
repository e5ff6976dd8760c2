import Buffers
import RuleEngine

/// The same message in each binary format, and JSON under a schema. Each figure has its JSON twin from the same run.
struct TypedRows {
    private typealias Format = PayloadDeclaration.Format

    private static let statements = [
        (name: "fields", sql: "SELECT payload.battery.level AS level, payload.speed AS speed FROM \"car/+/state\""),
        (name: "whole", sql: "SELECT json_decode(payload) AS state FROM \"car/+/state\""),
    ]
    private static let binaryFormats: [Format] = [.protobuf, .cbor, .msgpack]

    let measure: Measure
    let json: [UInt8]
    let protobuf: [UInt8]
    /// The nanoseconds that libprotobuf takes to parse the message and print it as JSON.
    let libprotobuf: Double?

    func rows(_ isWanted: (String) -> Bool, _ body: (Row) -> Void) {
        for (statement, sql) in Self.statements {
            let formats = Self.binaryFormats.filter { isWanted("\(statement) \($0)") }
            guard !formats.isEmpty else { continue }
            let twin = evaluation(sql, .json)
            let base = measure.median(twin.run)
            body(Row(name: "\(statement) json", unit: "ns", target: nil, reached: base))
            for format in formats {
                let typed = evaluation(sql, format)
                typed.run()
                guard typed.text == twin.text else { fail("\(format) gives \(typed.text), and JSON \(twin.text)") }
                // The whole protobuf message has libprotobuf as its reference, which `make bench-rules` runs too.
                let target = format != .protobuf ? 1.5 : statement == "fields" ? 1 : nil
                let measured = rows("\(statement) \(format)", base: base, unit: "× JSON", target: target, typed.run)
                measured.forEach(body)
                guard target == nil, let libprotobuf else { continue }
                body(Row(name: "whole libprotobuf", unit: "ns", target: nil, reached: libprotobuf))
                let ratio = measured[0].reached / libprotobuf
                body(Row(name: "whole protobuf beside it", unit: "× libprotobuf", target: 0.5, reached: ratio))
            }
        }
        if isWanted("validate json") { validation().forEach(body) }
    }

    /// The evaluation of a row such as `fields cbor`.
    func evaluation(named name: String) -> Evaluation? {
        for (statement, sql) in Self.statements {
            for format in Self.binaryFormats + [.json] where name == "\(statement) \(format)" {
                return evaluation(sql, format)
            }
        }
        return nil
    }

    private func rows(_ name: String, base: Double, unit: String, target: Double?, _ work: () -> Void) -> [Row] {
        let time = measure.median(work)
        var rows = [
            Row(name: name, unit: "ns", target: nil, reached: time),
            Row(name: name + " ratio", unit: unit, target: target, reached: time / base),
        ]
        if let counter = AllocationCounter() {
            rows.append(Row(name: name + " allocations", unit: "per 1,000", target: 0, reached: counter.count(work)))
        }
        return rows
    }

    /// JSON is read from a topic without a declaration.
    private func evaluation(_ sql: String, _ format: Format) -> Evaluation {
        let topic = "car/4711/state"
        guard format != .json else { return Evaluation([sql], Publish(topic: topic, payload: json)) }
        let declaration = PayloadDeclaration(
            name: "vehicles", topics: ["car/+/state"], format: format,
            message: format == .protobuf ? VehicleSchemas.protobuf.codec(named: "fleet.State") : nil)
        let payload = format == .protobuf ? protobuf : encoded(by: declaration.codec)
        return Evaluation(
            [sql], Publish(topic: topic, payload: payload), payloads: PayloadCatalog(declarations: [declaration]))
    }

    private func encoded(by codec: (any PayloadCodec)?) -> [UInt8] {
        let arena = Arena()
        let output = OutputBuffer()
        json.withUnsafeBytes { text in
            do { try codec?.encode(try JSON.decode(text, in: arena), to: output, in: arena) } catch {
                fail("vehicle.json cannot be encoded: \(error)")
            }
        }
        return withExtendedLifetime((arena, output)) { Array(output.bytes) }
    }

    private func validation() -> [Row] {
        let validator: JSONSchemaValidator
        do {
            validator = try JSONSchemaValidator(main: "order", files: ["order": Array(VehicleSchemas.orderSchema.utf8)])
        } catch { fail("the schema does not compile: \(error.message)") }
        let declaration = PayloadDeclaration(name: "orders", topics: ["orders"], format: .json, validator: validator)
        let context = EvaluationContext(node: "sluice@127.0.0.1")
        return Array(VehicleSchemas.order.utf8).withUnsafeBytes { text in
            let parsing = measure.median {
                context.arena.reset()
                do { _ = try JSON.decode(text, in: context.arena) } catch { fail("the order is not JSON: \(error)") }
            }
            let checks = rows("validate json", base: parsing, unit: "× parsing", target: 2) {
                context.arena.reset()
                if let fault = context.fault(of: text, under: declaration) { fail("the order is invalid: \(fault)") }
            }
            return [Row(name: "parse json", unit: "ns", target: nil, reached: parsing)] + checks
        }
    }
}
