import Buffers
import Access
import ConfigSchema
import EMQXSyntax

/// Converts the bans of a data export into the file of `seed.banned`. [EMQX emqx_banned]
struct BanConverter {
    let context: ImportContext

    func convert() throws {
        let (now, object) = (unixSeconds(), MnesiaTable.bans[0])
        var bans: [Ban] = []
        for table in MnesiaTable.bans.compactMap({ context.input.tables[$0] }) {
            for row in try table.records(["who", "by", "reason", "at", "until"]) {
                guard let who = row["who"]?.parts, who.count == 2, let kind = who[0].text else {
                    throw table.malformedRow
                }
                let (name, until) = (Self.name(who[1]), row["until"]?.seconds)
                guard until ?? .max > now else { continue }
                do throws(AccessFailure) {
                    guard let known = Ban.Kind(rawValue: kind) else {
                        throw AccessFailure("Sluice has no such kind of ban")
                    }
                    let ban = Ban(
                        kind: known, who: name, by: row["by"]?.text ?? "", reason: row["reason"]?.text ?? "",
                        at: row["at"]?.seconds ?? now, until: until)
                    try BanTable.check(ban)
                    bans.append(ban)
                } catch {
                    let advice = "Its clients can connect; ban them with `sluice ctl banned add`."
                    context.report.add(
                        "\(object): \(kind) \(name)", .leftOut, ["\(error)".asSentence, advice], at: nil)
                }
            }
            guard bans.count <= BanTable.maximumBans else {
                throw ImportFailure(
                    .inputLimit, "there are more than \(BanTable.maximumBans) bans",
                    hint: "delete some, and export again",
                    file: table.file.path)
            }
        }
        guard !bans.isEmpty else { return }
        let note = context.addSeed("banned", BanTable.file(bans))
        context.report.add(object, .imported, "\(bans.count.counting("ban")). \(note)", at: nil)
    }

    /// A name, an address, `{Compiled, Pattern}` or a network's `{First, Last, Bits}`; empty for anything else.
    private static func name(_ who: ErlangTerm) -> String {
        guard let parts = who.parts else { return who.text ?? "" }
        let numbers = parts.compactMap(\.integer)
        return switch parts.count {
        case 2: parts[1].text ?? ""
        case 3: "\(name(parts[0]))/\(parts[2].text ?? "")"
        case 4: numbers.map(String.init).joined(separator: ".")
        default: NetworkAddress(numbers.map { String($0, radix: 16) }.joined(separator: ":"))?.text ?? ""
        }
    }
}
