/// Public keys, and signatures of the text "message" in hexadecimal. Generated with the Python package `cryptography`.
enum SampleKeys {
    static let rsa = """
        -----BEGIN PUBLIC KEY-----
        MIIBIjANBgkqhkiG9w0BAQEFAAOCAQ8AMIIBCgKCAQEAwG1Wpdea78uUHiCvj8m3
        UKFLGxuxdCYZqi6tNEG3UnqYu830MSVaUEXsHzGzXxUrkPzdprRtW4PeSQ6UF3uN
        FSxsmU1XEC4oJA+/PtgvfmZOMNyyfHN4CjwgBtp/JSu+ScENDwxoFt+Jzy8hyEoc
        MJLTWBXyEF2LTAxzPwUVd3dDCxpWepRMuj3+OTn/DhvF4k7rpd90xFTFt9ADQD9I
        UpZcQESgrRAzdn9el055ryz1vHO0dbSgqnZcPkuOAutFo0FGMsEyH6jWFsd8CcQu
        AXRDe1EXjEZQornBw3087NBAPEScKboT4ThIK/LO71uPMXrjZAH1zKn2C8RO8m3a
        zwIDAQAB
        -----END PUBLIC KEY-----
        """

    static let rsaPKCS1 = """
        -----BEGIN RSA PUBLIC KEY-----
        MIIBCgKCAQEAwG1Wpdea78uUHiCvj8m3UKFLGxuxdCYZqi6tNEG3UnqYu830MSVa
        UEXsHzGzXxUrkPzdprRtW4PeSQ6UF3uNFSxsmU1XEC4oJA+/PtgvfmZOMNyyfHN4
        CjwgBtp/JSu+ScENDwxoFt+Jzy8hyEocMJLTWBXyEF2LTAxzPwUVd3dDCxpWepRM
        uj3+OTn/DhvF4k7rpd90xFTFt9ADQD9IUpZcQESgrRAzdn9el055ryz1vHO0dbSg
        qnZcPkuOAutFo0FGMsEyH6jWFsd8CcQuAXRDe1EXjEZQornBw3087NBAPEScKboT
        4ThIK/LO71uPMXrjZAH1zKn2C8RO8m3azwIDAQAB
        -----END RSA PUBLIC KEY-----
        """

    static let rsaModulus = """
        c06d56a5d79aefcb941e20af8fc9b750a14b1b1bb1742619aa2ead3441b7527a98bbcdf431255a5045ec1f31b35f152b90fcdda6
        b46d5b83de490e94177b8d152c6c994d57102e28240fbf3ed82f7e664e30dcb27c73780a3c2006da7f252bbe49c10d0f0c6816df
        89cf2f21c84a1c3092d35815f2105d8b4c0c733f05157777430b1a567a944cba3dfe3939ff0e1bc5e24eeba5df74c454c5b7d003
        403f4852965c4044a0ad1033767f5e974e79af2cf5bc73b475b4a0aa765c3e4b8e02eb45a3414632c1321fa8d616c77c09c42e01
        74437b51178c4650a2b9c1c37d3cecd0403c449c29ba13e138482bf2ceef5b8f317ae36401f5cca9f60bc44ef26ddacf
        """

    static let rsaSignature = """
        b2a53b5d58308b6ade134f8b37c01c57ad625006a7eb26574cfcfbe11986671b509f27ccdf32d53ffb767c0bd9f5d82ce61f6154
        98fb77ea70b5d10d7ff21d4b1fb30391af8ae3e11c5a0cc93c4fa205f3c07de1be99a880e4ee04cc8b3f7d442deb8b01da53d5a2
        a0a4a5f563c29797fee10d80435b5cc93b2e966c62b25234f83c240a70cc590826eee78873a49ffef49a653cf2c9c57c455110bd
        cd992e8b350ee84148f5a7782b22b01af9910890c1777796424c20f4089be448231f207386a5ef388cd73c4f8a0280fcf8bff8e9
        1c5e3fd88eeb69b29df6856ff9d2c5c5b20d54c0c3c1969cb646d389d031034b8831939eafe619902d51d9e88790a2f7
        """

    static let pssSignature = """
        5cefa0b9718df75a85f7d00151ee82c021172fb45c8ba4463493b0d7f047a22ebdf0f12c46982d633202c1a863ed571a2b0341e6
        2bdfe0e2b4e4f94d4bbf622adda297e435fefb46d8d6ae6b76a3207fdb171b4f3792d0aa5dad521236b7c95bec99c5ab140d5dd9
        49a92a12b128ad94303cea00cfba3ee8ef35d99a5b040ff5a77a4bfdf013a36a92335551f58e96897ab5ed5d2e1b594fa8b1c623
        096ca24e6a758129210c1be9ccbada92ca6c02c01368c6b1a9f1a4b5ebf657738f5c12414ddf28756d4979e7e709050dab26693d
        06b19f5489511fe8f38928c25068a183f4cf8904e2c67a60733300be708290a94435b20850488ad22275be1aba83101d
        """

    static let p256 = """
        -----BEGIN PUBLIC KEY-----
        MFkwEwYHKoZIzj0CAQYIKoZIzj0DAQcDQgAER3H2WcYdcJdT6+2KXgJl8uHTIsWD
        TBREasrxoA9Dy+MYrBCOfypcSndBeyD/bIbzbJgvB6sYyAPoI3GDNtpnEA==
        -----END PUBLIC KEY-----
        """

    static let p256X = """
        4771f659c61d709753ebed8a5e0265f2e1d322c5834c14446acaf1a00f43cbe3
        """

    static let p256Y = """
        18ac108e7f2a5c4a77417b20ff6c86f36c982f07ab18c803e823718336da6710
        """

    static let p256Signature = """
        a6f7d87eb3f128fc2eed6adacb9519c8e7cce03eef08a3a17790805f9091622bdd225085ae58b9240cfd93f06e2160c668ca77e8
        6656521e23619e44e2ffbddd
        """

    static let p384 = """
        -----BEGIN PUBLIC KEY-----
        MHYwEAYHKoZIzj0CAQYFK4EEACIDYgAEalfcJzKQokowgmTlJRvHdaW24CSGrdEY
        C0HH3fyU3YFwCdAPVCZLDQsxSNnCrPbFPtsqJ2u7DxuhHE2UGsRAbtbW9W/Kfa6z
        /SHVr/9t+gNbdZL9dkGl57Gk0hfYcIvB
        -----END PUBLIC KEY-----
        """

    static let p384Signature = """
        5c28e18d738dc510a64c6156da7e1a3f85f47842c9f1eae1a505bdb38bbdf7306176cf5b0da19b08b0789da2435bf2ab89d7a707
        fd3d4a3b7b04eb37dfba0a27579f714ff11402b1c7d7cd4c759ee449ac91d2482ca87c8877a23e900a966dac
        """

    static let rsa1024 = """
        -----BEGIN PUBLIC KEY-----
        MIGfMA0GCSqGSIb3DQEBAQUAA4GNADCBiQKBgQDBpalxJ2ty/KSdHgOq2+1TxVJi
        zSztBFe7HJU2+C7E9lBWzQ77GLxoaKLxM6rOJx5whwWKvWCYnq0aq7mfh/dfXNCf
        ugG32uh4WzsqO9Ld73ZDvSGWTTdAoAsigX94MQhqytDy4XoC7OKspJlPYghNeJc3
        zz1duQNDPZaIz4J+YwIDAQAB
        -----END PUBLIC KEY-----
        """

    static let secp256k1 = """
        -----BEGIN PUBLIC KEY-----
        MFYwEAYHKoZIzj0CAQYFK4EEAAoDQgAEGXut2/Hb3uq5qA6ZbAYZfgbDZL2NkJFV
        M6ALP3SfzOBIucvsxMu+01GY02ZuI3VL2ywdw+5jPwRFRxzMqHMfnQ==
        -----END PUBLIC KEY-----
        """

    static let ed25519 = """
        -----BEGIN PUBLIC KEY-----
        MCowBQYDK2VwAyEAvDLa99kbG+Bog5fy+fB6WkBWeJbOsDfQNlFirAX1prw=
        -----END PUBLIC KEY-----
        """
}
