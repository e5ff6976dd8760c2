internal import Buffers
internal import CLinux
internal import Glibc

/// Names of files that are complete: `<stem>.<UTC time>.<number><extension>`, which sort by age.
enum FileRotation {
    /// Renames a file without ever replacing another one. It becomes the newest of the complete ones, whatever the clock says.
    static func rename(_ name: String, in directory: Int32, at time: Int64) throws(FileError) {
        let (stem, tail) = split(name)
        var (stamp, first) = (UTCTime.text(time, format: "%04Y%m%dT%H%M%SZ"), 1)
        if let newest = try completeFiles(of: name, in: directory, suffixes: FileCompression.suffixes).last {
            let middle = newest.dropFirst(stem.count + 1).dropLast(tail.count)
            if middle.prefix(16) >= stamp {
                (stamp, first) = (String(middle.prefix(16)), (Int(middle.suffix(6)) ?? 0) + 1)
            }
        }
        guard first <= 999_999 else { throw FileError(text: "no free name for rotating \(name)", number: EEXIST) }
        for number in first...999_999 {
            let target = "\(stem).\(stamp).\(number.zeroPadded(to: 6))\(tail)"
            // A listing can miss a file that is being compressed. The plain name disappears last, so it is checked first.
            let names = [target] + FileCompression.suffixes.map { target + $0 }
            if names.contains(where: { faccessat(directory, $0, F_OK, AT_SYMLINK_NOFOLLOW) == 0 }) { continue }
            if renameNew(name, to: target, in: directory) { return }
            guard errno == EEXIST else { throw FileError("cannot rename \(name)") }
        }
        throw FileError(text: "no free name for rotating \(name)", number: EEXIST)
    }

    /// - Returns: false with `errno`: EEXIST when there is a file of that name.
    static func renameNew(_ name: String, to target: String, in directory: Int32) -> Bool {
        if sluice_rename_new(directory, name, target) == 0 { return true }
        // NFS and others know no such rename.
        guard errno == EINVAL || errno == ENOSYS else { return false }
        if linkat(directory, name, directory, target, 0) == 0 { return unlinkat(directory, name, 0) == 0 }
        guard errno != EEXIST else { return false }
        // Nor links, as exFAT. The file's own lock keeps other writers away.
        guard faccessat(directory, target, F_OK, AT_SYMLINK_NOFOLLOW) != 0 else {
            errno = EEXIST
            return false
        }
        return errno == ENOENT && renameat(directory, name, directory, target) == 0
    }

    /// Deletes the oldest complete files of a name but for the newest `count`.
    /// - Parameter includingCompressed: whether compressed files count and are deleted too.
    static func retain(_ count: Int, of name: String, in directory: Int32, includingCompressed: Bool) throws(FileError)
    {
        guard count > 0 else { return }
        let suffixes = includingCompressed ? FileCompression.suffixes : []
        for old in try completeFiles(of: name, in: directory, suffixes: suffixes).dropLast(count) {
            for file in [old] + suffixes.map({ old + $0 })
            where unlinkat(directory, file, 0) != 0 && errno != ENOENT && errno != ENAMETOOLONG {
                throw FileError("cannot delete \(file)")
            }
        }
    }

    /// The complete files of a name, oldest first. One that has one of the suffixes is listed without it.
    private static func completeFiles(of name: String, in directory: Int32, suffixes: [String]) throws(FileError)
        -> [String]
    {
        let (stem, tail) = split(name)
        var found: Set<String> = []
        for other in try OpenDirectory.names(in: directory) where other.hasPrefix(stem) {
            if isComplete(other, stem, tail) {
                found.insert(other)
            } else if let suffix = suffixes.first(where: other.hasSuffix) {
                let plain = String(other.dropLast(suffix.count))
                if isComplete(plain, stem, tail) { found.insert(plain) }
            }
        }
        return found.sorted()
    }

    /// The name that a file had before rotation; nil if rotation cannot have produced this name.
    static func originalName(of name: String) -> String? {
        for (marked, tail) in [(name, ""), split(name)] where isMark(marked.utf8.suffix(markLength)) {
            let original = String(decoding: marked.utf8.dropLast(markLength), as: UTF8.self) + tail
            if split(original).tail == tail { return original }
        }
        return nil
    }

    private static func isComplete(_ name: String, _ stem: String, _ tail: String) -> Bool {
        name.hasPrefix(stem + ".") && name.hasSuffix(tail)
            && name.utf8.count == stem.utf8.count + markLength + tail.utf8.count
            && isMark(name.utf8.dropFirst(stem.utf8.count).prefix(markLength))
    }

    /// Whether a file of this name could be taken for a complete one of another name.
    static func looksComplete(_ name: Bytes) -> Bool {
        guard name.count >= markLength else { return false }
        return (0...name.count - markLength).contains { start in
            name[start] == UInt8(ascii: ".") && isMark(name[start..<start + markLength])
        }
    }

    private static let markLength = 24

    /// `.20260102T030405Z.000001`
    private static func isMark<Text: Collection<UInt8>>(_ text: Text) -> Bool {
        text.count == markLength
            && text.enumerated().allSatisfy { index, byte in
                switch index {
                case 0, 17: byte == UInt8(ascii: ".")
                case 9: byte == UInt8(ascii: "T")
                case 16: byte == UInt8(ascii: "Z")
                default: (0x30...0x39).contains(byte)
                }
            }
    }

    /// The extension with its dot, empty when there is none.
    private static func split(_ name: String) -> (stem: String, tail: String) {
        guard let dot = name.lastIndex(of: "."), dot != name.startIndex else { return (name, "") }
        return (String(name[..<dot]), String(name[dot...]))
    }
}
