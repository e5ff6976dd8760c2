import Buffers
import RuleEngine

/// Owns what compiled lines point to. They are plain bytes, so that shards count no references of shared objects for each row.
///
/// `@unchecked Sendable`: only ``WriteTemplate``'s initializer changes it.
final class LineStorage: @unchecked Sendable {
    let syntax: TemplateSyntax
    private var blocks: [UnsafeRawBufferPointer] = []
    private var templates: [Template] = []

    init(syntax: TemplateSyntax) { self.syntax = syntax }

    deinit { for block in blocks { block.deallocate() } }

    func keep<Element: BitwiseCopyable>(_ elements: [Element]) -> UnsafeBufferPointer<Element> {
        let block = UnsafeMutableBufferPointer<Element>.allocate(capacity: elements.count)
        _ = block.initialize(fromContentsOf: elements)
        blocks.append(UnsafeRawBufferPointer(block))
        return UnsafeBufferPointer(block)
    }

    func keep(bytes: some Sequence<UInt8>) -> Bytes { Bytes(keep(Array(bytes))) }

    func keep(_ template: Template) -> Unmanaged<Template> {
        templates.append(template)
        return .passUnretained(template)
    }
}
