import Dispatcher
import Testing

struct SecretMaskTests {
    @Test(arguments: [
        ("Zq9a b+c", "Zq9a%20b+c"), ("Zq9a b+c", "Zq9a+b%2bc"), ("Zq9a b+c", "Zq9a b c"),
        ("Zq9密码+x", "Zq9%E5%AF%86%E7%A0%81+x"), ("Zq9密码+x", #"Zq9\u5bc6\\u7801\u002Bx"#),
        ("Zq9Q+a/b=&c#d", #"Zq9Q+a\/b=\u0026c%2523d"#), ("Zq9a%2Bb", "Zq9a%252Bb"), ("Zq9a%2Bb", "Zq9a+b"),
        (#"Zq9B"x\c$y"#, #"Zq9B\\\"x\\\\c$y"#), (#"Zq9B"x\c$y"#, "Zq9B%5C%22x%5C%5Cc%24y"),
        (#""Zq9\"#, #"\"Zq9\\"#), ("a\\\nb\r\n", #"a\\\nb\\r%0A"#), ("Zq9😀", #"Zq9\ud83d\ude00"#),
        ("Zq9é", #"Zq9\u00c3\u00a9"#),
    ])
    func `a secret is hidden in any mix of encodings`(secret: String, shown: String) {
        #expect(SecretMask([secret]).masking("<\(shown)> \(shown)") == "<******> ******")
    }

    @Test(arguments: [
        "", "Zq9a", "Zq9a%2", "Zq9a%+1b", #"Zq9a\"#, #"Zq9a\u12"#, #"\ud83d\"#, #"\ud83d\u0041"#, "a%20b+c",
    ])
    func `other text stays as it is`(text: String) {
        #expect(SecretMask(["Zq9a b+c", "a"]).masking(text) == text)
    }

    @Test func `secrets that overlap are hidden whole`() {
        #expect(SecretMask(["abcdef", "bcde"]).adding(["efghij"]).masking("-abcdefghij-") == "-******-")
    }
}
