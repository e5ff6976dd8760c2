import Access
import Testing

struct SpreadsheetUserTests {
    private static let clean = "user_id,password,is_superuser\nann,one,true\njosé,two,false\n"
    private static let expected = [
        "ann": UserRecord(hash: .plain(Array("one".utf8)), isSuperuser: true),
        "josé": UserRecord(hash: .plain(Array("two".utf8))),
    ]

    private func parse(_ bytes: some Sequence<UInt8>) throws -> [String: UserRecord] {
        let users = try UserFile.parse(Array(bytes), content: .plain(.plain))
        return Dictionary(uniqueKeysWithValues: users.map { ($0.id, $0.user) })
    }

    @Test(arguments: [
        clean, "\u{FEFF}" + clean, clean.replacing("\n", with: "\r\n"), clean.replacing("\n", with: "\r"),
        clean.replacing(",", with: ";"), clean.replacing(",", with: "\t"), clean.replacing(",", with: ", "),
        clean.replacing("\n", with: ",,\n"), "sep=;\n" + clean.replacing(",", with: ";"), clean + ",,\n \n,,",
        "[Draft] 7\" panels,,\n,,\n" + clean, "Exported,today\n" + clean,
        "USER_ID,PASSWORD,IS_SUPERUSER\nann,one,TRUE\njosé,two,FALSE",
        "Is Superuser,Password,User Name\nYes,one,ann\n,two,josé",
        "user_id,password,is_superuser\nann,one,1\nuser_id,password,is_superuser\n josé\u{A0},two,0",
        "\"user_id\", \"note\", \"password\", \"is_superuser\"\n\"ann\", \"a\nb\", \"one\", \"true\"\njosé,,two,",
        "\u{FEFF}"
            + #"[{"user_id":"ann","password":"one","is_superuser":"TRUE"},{"username":"josé","password":"two"}]"#,
    ])
    func `a file gives the same users however it was saved`(text: String) throws {
        #expect(try parse(text.utf8) == Self.expected)
    }

    @Test(arguments: [true, false])
    func `UTF-16 with a byte order mark is read`(isLittleEndian: Bool) throws {
        let units = ("\u{FEFF}" + Self.clean).utf16.map { isLittleEndian ? $0.byteSwapped : $0 }
        #expect(try parse(units.flatMap { [UInt8($0 >> 8), UInt8($0 & 0xFF)] }) == Self.expected)
    }

    @Test(arguments: [("pa\"ss", "pa\"ss"), ("\" a \"", " a "), ("a;b", "a;b"), ("\"1.5E+10\"", "1.5E+10")])
    func `a password arrives as it was written`(cell: String, password: String) throws {
        #expect(try parse("user_id,password\nann,\(cell)".utf8)["ann"]?.hash == .plain(Array(password.utf8)))
    }

    @Test func `a mosquitto_passwd file may have a byte order mark and stray spaces`() throws {
        #expect(try parse("\u{FEFF}ann:$plain$b25l \r\n  \r\n".utf8).keys.sorted() == ["ann"])
    }

    @Test(arguments: [
        ("user_id,password\nann, canary", "line 2: \"password\" begins or ends with a space"),
        ("user_id,password,is_superuser\nann,x,canary", "line 2: \"is_superuser\" must be true or false"),
        ("user_id,password\n\nann,\"canary\nbob,x", "line 3: a quote is not closed"),
        ("user_id,password\n8.61234E+14,canary", "line 2: a spreadsheet has rounded \"user_id\""),
        ("user_id,password\n\"a\nb\",canary", "line 2: the user name contains a control character"),
        ("user_id,password,\nann,can,ary", "line 2: it has 3 columns and the header has 2"),
        ("ann,canary\nuser_id,password", "line 1 looks like a user but is above the header"),
        ("user_id,password,Password\nann,a,canary", "the column \"password\" twice"),
        ("user_id,password_hash\nann,canary", "users import <File> hash"),
        ("ann,canary", "or a CSV header with user_id"),
        ("PK\u{3}\u{4}", "workbook or an archive, not text; save the file as \"CSV UTF-8\""),
        ("\u{FEFF}user_id,password\r\nann,x\r\n\u{FEFF}bob,canary", "line 3 begins with a stray byte order mark"),
        ("\u{FEFF}\u{FEFF}canary:$plain$b25l", "line 1 begins with a stray byte order mark"),
        ("user_id,password\nann,canary\u{1A}", "line 2 contains a Ctrl-Z"),
    ])
    func `an ambiguous file is refused with its cause and without its password`(text: String, cause: String) {
        #expect { try parse(text.utf8) } throws: { "\($0)".contains(cause) && !"\($0)".contains("canary") }
    }

    @Test func `a file in a Windows code page is refused with its line`() {
        let bytes = Array("user_id,password\r\njos".utf8) + [0xE9] + ",x".utf8
        #expect { try parse(bytes) } throws: { "\($0)".contains("line 2 is not UTF-8") }
    }
}
