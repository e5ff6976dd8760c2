import Buffers
import Testing

struct EnvironmentFileTests {
    @Test(arguments: [
        ("A=1\nA=2", "2"), (" A = a b  \r\n", "a b"), ("#A=1\n;A=2\nA\nA=", ""), ("A=x#y=$B", "x#y=$B"),
        (#"A="a \"b\" \n""#, #"a "b" \n"#), ("A='a\\\nb'", "a\\\nb"), ("A=a\\\nb", "ab"), ("A=it's", "it's"),
        ("A=\"open", "open"), ("A=a\\", "a"),
    ])
    func `a value is read as systemd reads it`(text: String, value: String) {
        #expect(EnvironmentFile.variables(in: Array(text.utf8)) == ["A": value])
    }
}
