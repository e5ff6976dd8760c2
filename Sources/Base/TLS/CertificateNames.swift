import Buffers
import CSSL

/// A certificate names its owner in its subject and in its alternative names. [RFC 5280 §4.1.2.6, §4.2.1.6]
///
/// Stored access rules and sessions contain these texts, so their spelling must not change. `X509_NAME_print_ex` cannot
/// write the subject: it escapes more characters, and names more attribute types with each version of OpenSSL.
package struct CertificateNames {
    /// If the subject has several common names, the last one counts.
    package private(set) var commonName: String?
    /// The most specific part comes first, as in `CN=device-1,O=Acme`. [RFC 4514]
    package private(set) var subject = ""
    /// The list has the DNS names, mail addresses and URIs in the certificate's order.
    package private(set) var alternativeNames: [String] = []

    private static let attributeNames = [
        NID_commonName: "CN", NID_countryName: "C", NID_localityName: "L", NID_stateOrProvinceName: "ST",
        NID_streetAddress: "STREET", NID_organizationName: "O", NID_organizationalUnitName: "OU",
        NID_serialNumber: "serialNumber", NID_userId: "UID", NID_domainComponent: "DC",
        NID_pkcs9_emailAddress: "emailAddress",
    ]

    package init(_ certificate: Certificate) throws(TLSError) {
        let name = X509_get_subject_name(certificate.pointer)
        var parts = [[String]](repeating: [], count: Int(sluice_x509_name_part_count(name)))
        for index in 0..<X509_NAME_entry_count(name) {
            let entry = X509_NAME_get_entry(name, index)
            let part = Int(X509_NAME_ENTRY_set(entry))
            guard parts.indices.contains(part) else {
                throw .fromLibrary("invalid certificate: its subject is malformed")
            }
            parts[part].append(try readAttribute(entry))
        }
        subject = parts.reversed().map { $0.reversed().joined(separator: "+") }.joined(separator: ",")
        try readAlternativeNames(certificate)
    }

    /// An unknown attribute is written in hexadecimal, because omitting it could give two owners the same subject.
    private mutating func readAttribute(_ entry: OpaquePointer?) throws(TLSError) -> String {
        let (type, value) = (X509_NAME_ENTRY_get_object(entry), X509_NAME_ENTRY_get_data(entry))
        guard let name = Self.attributeNames[OBJ_obj2nid(type)] else {
            var der = [UInt8](repeating: 0, count: Int(max(0, i2d_ASN1_PRINTABLE(value, nil))))
            der.withUnsafeMutableBufferPointer { buffer in
                var position = buffer.baseAddress
                i2d_ASN1_PRINTABLE(value, &position)
            }
            return "\(try Self.dotted(type))=#\(der.hexadecimal.uppercased())"
        }
        guard let text = Self.text(value) else {
            throw TLSError("invalid certificate: its subject's \(name) is not text")
        }
        if name == "CN" { commonName = text }
        return "\(name)=\(Self.escaped(text))"
    }

    private mutating func readAlternativeNames(_ certificate: Certificate) throws(TLSError) {
        guard X509_get_ext_by_NID(certificate.pointer, NID_subject_alt_name, -1) >= 0 else { return }
        guard let names = OpaquePointer(X509_get_ext_d2i(certificate.pointer, NID_subject_alt_name, nil, nil)) else {
            throw .fromLibrary("invalid certificate: its alternative names are malformed")
        }
        defer { GENERAL_NAMES_free(names) }
        for index in 0..<OPENSSL_sk_num(names) {
            let name = OPENSSL_sk_value(names, index).assumingMemoryBound(to: GENERAL_NAME.self).pointee
            guard [GEN_EMAIL, GEN_DNS, GEN_URI].contains(name.type), let text = Self.text(name.d.ia5) else { continue }
            alternativeNames.append(text)
        }
    }

    /// The first two arcs are divided by 40 even where X.690 does not, so `2.999` is written as `26.39`.
    private static func dotted(_ type: OpaquePointer?) throws(TLSError) -> String {
        var text = [UInt8](repeating: 0, count: Int(max(0, OBJ_obj2txt(nil, 0, type, 1))) + 1)
        OBJ_obj2txt(&text, Int32(text.count), type, 1)
        let arcs = String(decoding: text.dropLast(), as: UTF8.self).split(separator: ".")
        guard arcs.count >= 2, let first = Int(arcs[0]), let second = Int(arcs[1]) else {
            throw .fromLibrary("invalid certificate: an attribute type of its subject is too large")
        }
        return (["\(first + second / 40)", "\(second % 40)"] + arcs.dropFirst(2)).joined(separator: ".")
    }

    /// - Returns: nil for invalid text, because replacement characters could give two owners the same name.
    private static func text(_ string: UnsafePointer<ASN1_STRING>?) -> String? {
        let bytes = UnsafeBufferPointer(start: ASN1_STRING_get0_data(string), count: Int(ASN1_STRING_length(string)))
        switch ASN1_STRING_type(string) {
        case V_ASN1_SEQUENCE: return nil
        case V_ASN1_BIT_STRING:
            return String(validating: [UInt8((string?.pointee.flags ?? 0) & 7)] + bytes, as: UTF8.self)
        case V_ASN1_T61STRING: return String(decoding: bytes.map { UInt16($0) }, as: UTF16.self)
        case V_ASN1_BMPSTRING:
            let units = stride(from: 1, to: bytes.count, by: 2).map { UInt16(bytes[$0 - 1]) << 8 | UInt16(bytes[$0]) }
            return String(validating: units, as: UTF16.self)
        default: return String(validating: bytes, as: UTF8.self)
        }
    }

    /// Puts a backslash before each character that would end the value. [RFC 4514 §2.4]
    private static func escaped(_ text: String) -> String {
        let last = text.unicodeScalars.count - 1
        var result = ""
        for (index, scalar) in text.unicodeScalars.enumerated() {
            let isOuterSpace = scalar == " " && (index == 0 || index == last)
            if ",+\"\\<>;".unicodeScalars.contains(scalar) || index == 0 && scalar == "#" || isOuterSpace {
                result += "\\"
            }
            result.unicodeScalars.append(scalar)
        }
        return result
    }
}
