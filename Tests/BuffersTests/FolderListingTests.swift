import Buffers
import Foundation
import Testing

@Suite struct FolderListingTests {
    @Test func `a folder lists its entries, and anything else lists nothing`() throws {
        let folder = FileManager.default.temporaryDirectory.appending(path: UUID().uuidString)
        try FileManager.default.createDirectory(at: folder.appending(path: "empty"), withIntermediateDirectories: true)
        defer { try? FileManager.default.removeItem(at: folder) }
        try Data().write(to: folder.appending(path: ".hidden"))
        #expect(FolderListing.names(in: folder.path)?.sorted() == [".hidden", "empty"])
        #expect(FolderListing.names(in: folder.path + "/empty") == [])
        #expect(FolderListing.names(in: folder.path + "/.hidden") == nil)
        #expect(FolderListing.names(in: folder.path + "/missing") == nil)
    }
}
