import Buffers

/// A payload. The first byte selects its reader.
@_cdecl("LLVMFuzzerTestOneInput")
public func fuzz(_ start: UnsafePointer<UInt8>, _ count: Int) -> CInt {
    guard count >= 1 else { return 0 }
    let bytes = Bytes(start: start + 1, count: count - 1)
    arena.reset()
    switch Int(start[0]) % (subjects.count + 2) {
    case subjects.count: validate(bytes, by: FuzzSchemas.json)
    case subjects.count + 1: compileAndValidate(bytes)
    case let index: subjects[index].read(bytes)
    }
    return 0
}

// libFuzzer's one thread owns these.
nonisolated(unsafe) private let arena = Arena()
nonisolated(unsafe) private let regex = RegexWorkspace(clock: .thread)
nonisolated(unsafe) private let subjects = [
    Subject(CBORCodec.shared, paths: FuzzSchemas.paths, hasExactCheck: true),
    Subject(MessagePackCodec.shared, paths: FuzzSchemas.paths, hasExactCheck: true),
    Subject(FuzzSchemas.protobuf, paths: FuzzSchemas.paths, hasExactCheck: false),
    Subject(SparkplugCodec.shared, paths: [[.key("seq")], [.key("timestamp")], [.key("body")]], hasExactCheck: false),
]

private struct Subject {
    private let codec: any PayloadCodec
    private let paths: [SlotPath]
    private let reader: (any PayloadPathReader)?
    /// Protobuf's check also refuses a field of another wire type, which decoding skips.
    private let hasExactCheck: Bool

    init(_ codec: any PayloadCodec, paths: [[JSONPathStep]], hasExactCheck: Bool) {
        self.codec = codec
        self.paths = paths.enumerated().map { SlotPath(steps: $1, slot: $0) }
        self.hasExactCheck = hasExactCheck
        reader = codec.reader(of: self.paths)
    }

    func read(_ bytes: Bytes) {
        let decoded = attempt(bytes) { try codec.decode(bytes, in: arena) }
        let isValid = attempt(bytes) { try codec.check(bytes, in: arena) } != nil
        guard isValid == (decoded != nil) || !isValid && !hasExactCheck else {
            fatalError("the check \(isValid ? "accepts" : "refuses") the payload, and decoding does not")
        }
        readPaths(bytes, decoded)
        if let decoded { encode(decoded) }
    }

    /// The reader may miss damage, but finds in a valid payload what decoding finds.
    private func readPaths(_ bytes: Bytes, _ decoded: Value?) {
        guard let reader, let slots = try? arena.allocate(JSONSlot.self, count: paths.count) else { return }
        slots.initialize(repeating: JSONSlot(.string("left by an earlier payload")))
        do throws(EvaluationError) {
            try reader.read(bytes, into: slots, in: arena)
            guard let decoded else { return }
            for path in paths {
                var expected = decoded
                for step in path.steps { expected = try step.read(expected, arena) }
                let found = try slots[path.slot].value(in: arena)
                guard StoredValue(found) == StoredValue(expected) else {
                    fatalError("\(path.steps) is \(StoredValue(found)), and decoded \(StoredValue(expected))")
                }
            }
        } catch {
            // A path continues into JSON text, which has limits of its own.
            guard decoded == nil || error.isBound else { fatalError("only the path reader raises \(error)") }
        }
    }

    private func encode(_ value: Value) {
        do throws(EvaluationError) {
            let again = try codec.decode(try codec.encoded(value, in: arena).bytes, in: arena)
            guard StoredValue(again) == StoredValue(value) else {
                fatalError("\(StoredValue(value)) becomes \(StoredValue(again))")
            }
        } catch { fatalError("\(StoredValue(value)) raises \(error)") }
    }

    /// Nil after a fault, which has to have a place in the payload.
    private func attempt<Result>(_ bytes: Bytes, _ body: () throws -> Result) -> Result? {
        do { return try body() } catch EvaluationError.decodePayload(let fault) {
            let isLocated = fault.offset.map { (0...bytes.count).contains($0) } ?? !fault.path.isEmpty
            guard isLocated else { fatalError("the fault has no place: \(fault)") }
            return nil
        } catch { fatalError("\(error) is not a payload's fault") }
    }
}

/// The text and its decoded value get the same verdict.
private func validate(_ text: Bytes, by validator: JSONSchemaValidator) {
    let isValid = (try? validator.validate(text: text, in: arena, regex: regex)) != nil
    let isValidDecoded = (try? validator.validate(JSON.decode(text, in: arena), in: arena, regex: regex)) != nil
    guard isValid == isValidDecoded else { fatalError("only the \(isValid ? "text" : "decoded value") is valid") }
}

/// A schema, a line feed, and a payload.
private func compileAndValidate(_ bytes: Bytes) {
    guard let end = bytes.firstIndex(of: UInt8(ascii: "\n")),
        let validator = try? JSONSchemaValidator(main: "main", files: ["main": Array(bytes[..<end])])
    else { return }
    // A verdict of an arbitrary schema may depend on the limit of CPU time, so it is not compared.
    _ = try? validator.validate(text: Bytes(rebasing: bytes[end...]), in: arena, regex: regex)
    _ = validator.type
}
