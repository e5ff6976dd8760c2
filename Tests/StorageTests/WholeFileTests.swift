import Glibc
import Storage
import Testing

@Suite struct WholeFileTests {
    @Test func `a replaced file is private, even if a readable one had its temporary name`() throws {
        let directory = TemporaryDirectory()
        let path = directory.path + "/settings"
        directory.write("settings.new", [1, 2, 3, 4])
        #expect(chmod(path + ".new", 0o644) == 0)
        try SystemFiles().replaceFile(path, with: [7])
        #expect(try SystemFiles().readFile(path) == [7])
        var status = stat()
        #expect(stat(path, &status) == 0 && status.st_mode & 0o777 == 0o600)
    }

    @Test func `a renaming and a removal are synced, and a missing file counts as removed`() throws {
        let directory = TemporaryDirectory()
        let files = FaultyFiles()
        directory.write("a", [1])
        try files.renameFile(directory.path + "/a", to: directory.path + "/b")
        try files.removeFile(directory.path + "/b")
        #expect(files.trace == ["rename", "syncDirectory", "remove", "syncDirectory"])
        #expect(directory.names.isEmpty)
        try files.removeFile(directory.path + "/b")
    }
}
