import Sessions
import Access
import Buffers
import JSONTree

/// Who a client was when it was let in, in its session's record: what it may do while it is away is judged by that, also after
/// a restart and on another node.
///
///     flags · address · listener [common name · subject · alternative names] [rules]
enum StoredAccess {
    private enum Flag {
        static let isSuperuser: UInt8 = 1
        static let isAnonymous: UInt8 = 2
        static let hasCertificate: UInt8 = 4
        static let hasCommonName: UInt8 = 8
        static let hasRules: UInt8 = 16
        static let isLocalUser: UInt8 = 32
    }

    static func append(_ access: ClientAccess, to buffer: OutputBuffer) {
        let certificate = access.certificate
        var flags: UInt8 = access.isSuperuser ? Flag.isSuperuser : 0
        if access.isAnonymous { flags |= Flag.isAnonymous }
        if access.isLocalUser { flags |= Flag.isLocalUser }
        if certificate != nil { flags |= Flag.hasCertificate }
        if certificate?.commonName != nil { flags |= Flag.hasCommonName }
        if access.ownRules != nil { flags |= Flag.hasRules }
        buffer.append(flags)
        buffer.append(counted: access.peerHost)
        buffer.append(counted: access.listenerID)
        if let certificate {
            buffer.append(counted: certificate.commonName ?? "")
            buffer.append(counted: certificate.subject)
            buffer.append(littleEndian: UInt32(certificate.alternativeNames.count))
            for name in certificate.alternativeNames { buffer.append(counted: name) }
        }
        if let rules = access.ownRules { buffer.append(counted: rules.claim) }
    }

    /// - Returns: nil for what is no such record.
    static func read(
        _ reader: inout StoredReader, clientID: String, username: String?, owner: String?
    ) -> ClientAccess? {
        let flags = reader.byte()
        let (peerHost, listenerID) = (reader.text(), reader.text())
        var certificate: PeerCertificate?
        if flags & Flag.hasCertificate != 0 {
            let commonName = reader.text()
            var read = PeerCertificate(commonName: commonName)
            if flags & Flag.hasCommonName == 0 { read.commonName = nil }
            read.subject = reader.text()
            for _ in 0..<reader.integer(UInt32.self) where !reader.hasFailed {
                read.alternativeNames.append(reader.text())
            }
            certificate = read
        }
        var rules: AccessRules?
        if flags & Flag.hasRules != 0 {
            let claim = JSONValue(Array(reader.text().utf8))
            // Rules that nobody understands allow nothing.
            do throws(AccessRuleError) { rules = try AccessRules(claim: claim ?? .object([:])) } catch {
                rules = .denyingAll
            }
        }
        guard !reader.hasFailed else { return nil }
        return ClientAccess(
            clientID: clientID, username: username, peerHost: peerHost, listenerID: listenerID,
            certificate: certificate, isSuperuser: flags & Flag.isSuperuser != 0,
            isAnonymous: flags & Flag.isAnonymous != 0, isLocalUser: flags & Flag.isLocalUser != 0, ownRules: rules,
            owner: owner)
    }
}
