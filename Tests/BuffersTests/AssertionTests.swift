import Testing

@Suite struct `Checked assertions` {
    @Test func `assertions are checked in the build that the tests run on`() {
        var isChecked = false
        func condition() -> Bool {
            isChecked = true
            return true
        }
        assert(condition())
        #expect(isChecked)
    }

    @Test func `a false assertion stops the process with its message`() async {
        let result = await #expect(processExitsWith: .failure, observing: [\.standardErrorContent]) {
            assert(1 + 1 == 3, "Sums are right.")
        }
        let output = String(decoding: result?.standardErrorContent ?? [], as: UTF8.self)
        #expect(output.contains("Assertion failed: Sums are right."))
    }
}
