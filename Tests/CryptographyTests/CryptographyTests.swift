import Cryptography
import Testing

private func bytes(hex: String) -> [UInt8] {
    let digits = hex.compactMap(\.hexDigitValue)
    return stride(from: 0, to: digits.count, by: 2).map { UInt8(digits[$0] << 4 | digits[$0 + 1]) }
}

struct HashTests {
    @Test(arguments: [
        (HashFunction.md5, "900150983cd24fb0d6963f7d28e17f72"),
        (.sha1, "a9993e364706816aba3e25717850c26c9cd0d89d"),
        (.sha256, "ba7816bf8f01cfea414140de5dae2223b00361a396177a9cb410ff61f20015ad"),
    ])
    func `a hash equals the published value`(function: HashFunction, expected: String) {
        #expect(function.hash(Array("abc".utf8)) == bytes(hex: expected))
    }

    @Test(arguments: [
        ("Jefe", "what do ya want for nothing?", "5bdcc146bf60754e6a042426089575c75a003f089d2739839dec58b964ec3843"),
        ("", "", "b613679a0814d9ec772f95d778c35fc5ff1697c493715653c6c712144292c5ad"),
    ])
    func `only the whole HMAC is valid`(key: String, message: String, expected: String) {
        let (key, message, code) = (SecretKey(Array(key.utf8)), Array(message.utf8), bytes(hex: expected))
        #expect(HashFunction.sha256.isValidHMAC(code, of: message, key: key))
        for wrong in [[], Array(code.dropLast()), code + [0], code.dropLast() + [0]] {
            #expect(!HashFunction.sha256.isValidHMAC(wrong, of: message, key: key))
        }
    }

    @Test func `key derivation accepts a short or empty password and salt [RFC 6070] [RFC 7914]`() {
        let (password, salt) = (Array("password".utf8), Array("salt".utf8))
        #expect(
            KeyDerivation.pbkdf2(.sha1, password: password, salt: salt, rounds: 2, length: 20)
                == bytes(hex: "ea6c014dc72d6f8ccd1ed92ace1d41f0d8de8957"))
        #expect(
            KeyDerivation.pbkdf2(.sha256, password: [], salt: [], rounds: 1, length: 16)
                == bytes(hex: "f7ce0b653d2d72a4108cf5abe912ffdd"))
        #expect(
            KeyDerivation.scrypt(password: [], salt: [], rounds: 16, blockSize: 1, parallelism: 1, length: 16)
                == bytes(hex: "77d6576238657b203b19ca42c18a0497"))
    }

    @Test func `key derivation refuses invalid cost parameters`() {
        #expect(KeyDerivation.pbkdf2(.sha256, password: [1], salt: [2], rounds: 0, length: 16) == nil)
        #expect(KeyDerivation.pbkdf2(.sha256, password: [1], salt: [2], rounds: -1, length: 16) == nil)
        #expect(KeyDerivation.scrypt(password: [], salt: [], rounds: 3, blockSize: 1, parallelism: 1, length: 8) == nil)
    }
}

struct PublicKeyTests {
    private let message = Array("message".utf8)

    @Test(arguments: [
        (SampleKeys.rsa, SampleKeys.rsaSignature, PublicKey.Scheme.rsaPKCS1, HashFunction.sha256),
        (SampleKeys.rsaPKCS1, SampleKeys.rsaSignature, .rsaPKCS1, .sha256),
        (SampleKeys.rsa, SampleKeys.pssSignature, .rsaPSS, .sha256),
        (SampleKeys.p256, SampleKeys.p256Signature, .ecdsa(.p256), .sha256),
        (SampleKeys.p384, SampleKeys.p384Signature, .ecdsa(.p384), .sha384),
    ])
    func `a signature is valid for its message, scheme and hash only`(
        pem: String, signature: String, scheme: PublicKey.Scheme, hash: HashFunction
    ) throws {
        let key = try #require(PublicKey(pem: pem))
        let signature = bytes(hex: signature)
        for other in [PublicKey.Scheme.rsaPKCS1, .rsaPSS, .ecdsa(.p256), .ecdsa(.p384)] {
            #expect(key.isValidSignature(signature, of: message, scheme: other, hash: hash) == (other == scheme))
        }
        #expect(!key.isValidSignature(signature, of: message + [0], scheme: scheme, hash: hash))
        #expect(!key.isValidSignature(signature, of: message, scheme: scheme, hash: .sha512))
        for wrong in [[], signature + [0], signature.map { _ in 0 }] {
            #expect(!key.isValidSignature(wrong, of: message, scheme: scheme, hash: hash))
        }
    }

    @Test(arguments: [SampleKeys.rsa1024, SampleKeys.secp256k1, SampleKeys.ed25519, "", "secret"])
    func `a weak or unsupported key is refused`(pem: String) {
        #expect(PublicKey(pem: pem) == nil)
    }

    @Test func `a private key is not read as a public key`() throws {
        let pem = try #require(SelfSignedCertificate.make(commonName: "test", validity: 0...1))
        let lines = String(decoding: pem, as: UTF8.self).split(separator: "\n")
        let privateKey = lines.drop { !$0.hasSuffix("PRIVATE KEY-----") }.joined(separator: "\n")
        #expect(!privateKey.isEmpty && PublicKey(pem: privateKey) == nil)
    }

    @Test func `an RSA key is built from valid numbers only`() throws {
        let modulus = bytes(hex: SampleKeys.rsaModulus)
        let key = try #require(PublicKey(modulus: modulus, exponent: [1, 0, 1]))
        let signature = bytes(hex: SampleKeys.rsaSignature)
        #expect(key.isValidSignature(signature, of: message, scheme: .rsaPKCS1, hash: .sha256))
        for exponent: [UInt8] in [[], [1], [2]] { #expect(PublicKey(modulus: modulus, exponent: exponent) == nil) }
        #expect(PublicKey(modulus: [], exponent: [1, 0, 1]) == nil)
    }

    @Test func `an ECDSA key is built from a point on the curve only`() throws {
        let (x, y) = (bytes(hex: SampleKeys.p256X), bytes(hex: SampleKeys.p256Y))
        let key = try #require(PublicKey(curve: .p256, x: x, y: y))
        let signature = bytes(hex: SampleKeys.p256Signature)
        #expect(key.isValidSignature(signature, of: message, scheme: .ecdsa(.p256), hash: .sha256))
        #expect(PublicKey(curve: .p256, x: y, y: x) == nil)
        #expect(PublicKey(curve: .p384, x: x, y: y) == nil)
        #expect(PublicKey(curve: .p256, x: [], y: []) == nil)
    }
}
