import Foundation
import TLS
import Testing

struct CertificateNamesTests {
    /// Subject C=DE, O="Acme, Inc.", OU="Pumps+Valves", CN="#pump-7"; four alternative names, one of them an address.
    private static let device =
        "MIICBjCCAaugAwIBAgIUPn+yeDl7cmkQR59XE7K9eahJ8zowCgYIKoZIzj0EAwIwSzELMAkGA1UEBhMCREUxEzARBgNVBAoMCkFjbWUsIEluYy4xFTATBgNVBAsMDFB1bXBzK1ZhbHZlczEQMA4GA1UEAwwHI3B1bXAtNzAeFw0yNjExMjUwNTAyMzJaFw0zNjExMjIwNTAyMzJaMEsxCzAJBgNVBAYTAkRFMRMwEQYDVQQKDApBY21lLCBJbmMuMRUwEwYDVQQLDAxQdW1wcytWYWx2ZXMxEDAOBgNVBAMMByNwdW1wLTcwWTATBgcqhkjOPQIBBggqhkjOPQMBBwNCAASPqExlNI08ZspVNWaxQ1uq33FhXY8Igpg7TSGvSWeCUOJPJIVIRPj2a1iAr7BHSHTDlu9excBji5QjnUODEwiDo20wazA8BgNVHREENTAzgg5wdW1wLTcuZXhhbXBsZYEQcHVtcEBleGFtcGxlLmNvbYYJdXJuOmRldjo3hwQKAAAHMAwGA1UdEwEB/wQCMAAwHQYDVR0OBBYEFOEJxpgAO8jKsuFHhEHaLNQBcUz6MAoGCCqGSM49BAMCA0kAMEYCIQCA5CjDlk/quYwtpT9LD0HGt0Pp6pzjNQClKruhJ01AHQIhAOYvJcJm1nebbNlKtDvaOLI0DOa/hVSIm21PBTfx73TT"
    /// CN="Kühe" as a BMPString, without extensions of names.
    private static let wide =
        "MIIBIDCBxwIUNAfpkuMulUZ/RLv2Zy3rM84nCZkwCgYIKoZIzj0EAwIwEzERMA8GA1UEAx4IAEsA/ABoAGUwHhcNMjYxMTI1MDUwMTU3WhcNMzYxMTIyMDUwMTU3WjATMREwDwYDVQQDHggASwD8AGgAZTBZMBMGByqGSM49AgEGCCqGSM49AwEHA0IABIRyeJYEfhute6voOvXhA/wiUltxQHpx4SjcycXpfgWLldLD6S0Cs8nT4XJGpJMIU2IPV24fHs53/r+VjYuTnFAwCgYIKoZIzj0EAwIDSAAwRQIgfaqzHyWrM4NCWY4ZATcIrkRWOvsueYma5EdkQIE6ZDwCIQDWVqL9u2BHqexcV1tcxjH4M6NLWAcKwp2/OBai407HsQ=="

    /// Subject DC=example, O=Acme, UID=u1, 1.3.6.1.4.1.99999.7=north, emailAddress=a@b.c, and CN=pump with OU=Pumps in one part.
    private static let rare =
        "MIICBzCCAa0CFHFysETkOmEJeDQdMSI/lNy58gAyMAoGCCqGSM49BAMCMIGFMRcwFQYKCZImiZPyLGQBGRYHZXhhbXBsZTENMAsGA1UECgwEQWNtZTESMBAGCgmSJomT8ixkAQEMAnUxMRQwEgYJKwYBBAGGjR8HDAVub3J0aDEUMBIGCSqGSIb3DQEJARYFYUBiLmMxGzALBgNVBAMMBHB1bXAwDAYDVQQLDAVQdW1wczAeFw0yNjEyMjMwODA3NDdaFw0zNjEyMjAwODA3NDdaMIGFMRcwFQYKCZImiZPyLGQBGRYHZXhhbXBsZTENMAsGA1UECgwEQWNtZTESMBAGCgmSJomT8ixkAQEMAnUxMRQwEgYJKwYBBAGGjR8HDAVub3J0aDEUMBIGCSqGSIb3DQEJARYFYUBiLmMxGzALBgNVBAMMBHB1bXAwDAYDVQQLDAVQdW1wczBZMBMGByqGSM49AgEGCCqGSM49AwEHA0IABAYUfiTi7CtjHoHPitDRLbkjvveauhsDWtI1aAg5hBSdTMDynof7XcoVDjjV4SkI+N0iCgxkpjEa+fLPkeou86gwCgYIKoZIzj0EAwIDSAAwRQIhAKDJ8cSmBwoCypzxujybPfXN3Ta1dQQge16X8xNezvVZAiAbFMDC51CxVb0kryR+Fx0DFSPKr++tVkncfI5vfyfSaQ=="

    private func bytes(_ text: String) throws -> [UInt8] { Array(try #require(Data(base64Encoded: text))) }

    @Test func `the names of a certificate are read, and the subject is written as RFC 4514 does`() throws {
        let certificate = try names(bytes(Self.device))
        #expect(certificate.commonName == "#pump-7")
        #expect(certificate.subject == ##"CN=\#pump-7,OU=Pumps\+Valves,O=Acme\, Inc.,C=DE"##)
        #expect(certificate.alternativeNames == ["pump-7.example", "pump@example.com", "urn:dev:7"])
    }

    /// As `openssl x509 -subject -nameopt RFC2253` writes it.
    @Test
    func
        `nothing of a subject is left out, so that two certificates have one name only where an authority gave them one`()
        throws
    {
        #expect(
            try names(bytes(Self.rare)).subject
                == "OU=Pumps+CN=pump,emailAddress=a@b.c,1.3.6.1.4.1.99999.7=#0C056E6F727468,UID=u1,O=Acme,DC=example")
    }

    @Test func `a name of two bytes a character is read`() throws {
        let certificate = try names(bytes(Self.wide))
        #expect(certificate.commonName == "Kühe")
        #expect(certificate.alternativeNames == [])
    }

    /// Stored access rules contain these spellings, most of which `X509_NAME_print_ex` would write differently.
    @Test func `rare subjects have the spelling of earlier releases`() throws {
        func subject(_ parts: [UInt8]...) throws -> String { try names(certificate(parts)).subject }
        #expect(try subject(attribute([0x55, 4, 9], 0x0C, Array("Elm".utf8))) == "STREET=Elm")
        #expect(try subject(attribute([0x55, 4, 12], 0x0C, Array("Dr".utf8))) == "2.5.4.12=#0C024472")
        #expect(try subject(attribute([0x88, 0x37, 1], 0x30, [5, 0])) == "26.39.1=#30020500")
        #expect(try subject(attribute([0x55, 4, 3], 0x0C, Array(" a\n=#\0 ".utf8))) == "CN=\\ a\n=#\0\\ ")
        #expect(try subject(attribute([0x55, 4, 3], 0x14, [0x4B, 0xFC])) == "CN=Kü")
        #expect(try subject(attribute([0x55, 4, 3], 0x1C, [0, 0, 0, 0x41])) == "CN=\0\0\0A")
        #expect(try subject([], attribute([0x55, 4, 3], 0x0C, [0x61]), []) == ",CN=a,")
        #expect(try subject() == "")
    }

    @Test(arguments: [(0x13, [0xFF]), (0x30, [5, 0])] as [(UInt8, [UInt8])])
    func `a common name that is not text is refused`(tag: UInt8, content: [UInt8]) throws {
        let parsed = try parse(certificate([attribute([0x55, 4, 3], tag, content)]))
        #expect(throws: TLSError.self) { try CertificateNames(parsed) }
    }

    @Test(arguments: [0x00, 0x01, 0x7F, 0x80, 0xFF] as [UInt8])
    func `a changed byte ends in an error or in other names, never in a crash`(change: UInt8) throws {
        let bytes = try bytes(Self.device)
        let read = bytes.indices.count { index in
            var changed = bytes
            changed[index] = change
            return (try? names(changed)) != nil
        }
        #expect(read > 0 && read < bytes.count)
    }

    private func parse(_ der: [UInt8]) throws -> Certificate {
        let pem = "-----BEGIN CERTIFICATE-----\n\(Data(der).base64EncodedString())\n-----END CERTIFICATE-----\n"
        return try TLSFile(bytes: Array(pem.utf8), path: "test.pem").certificates()[0]
    }

    private func names(_ der: [UInt8]) throws -> CertificateNames { try CertificateNames(parse(der)) }

    private func value(_ tag: UInt8, _ contents: [UInt8]...) -> [UInt8] {
        let content = Array(contents.joined())
        return [tag] + (content.count < 128 ? [] : [0x81]) + [UInt8(content.count)] + content
    }

    private func attribute(_ type: [UInt8], _ tag: UInt8, _ content: [UInt8]) -> [UInt8] {
        value(0x30, value(6, type), value(tag, content))
    }

    /// An unsigned certificate whose subject has these parts.
    private func certificate(_ parts: [[UInt8]]) -> [UInt8] {
        let ed25519 = value(0x30, value(6, [0x2B, 0x65, 0x70]))
        let time = value(0x17, Array("260101000000Z".utf8))
        let zeros = value(3, [UInt8](repeating: 0, count: 33))
        let subject = value(0x30, parts.flatMap { value(0x31, $0) })
        let fields = value(
            0x30, value(2, [1]), ed25519, value(0x30), value(0x30, time, time), subject, value(0x30, ed25519, zeros))
        return value(0x30, fields, ed25519, zeros)
    }
}
