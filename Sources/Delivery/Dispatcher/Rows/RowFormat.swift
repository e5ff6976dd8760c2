import RowQueue

/// How one version of an action renders its rows. Immutable.
final class RowFormat: Sendable {
    let renderer: any RowRenderer
    let order: DeliveryOrder
    let slotRule: SlotRule?
    /// See ``ActionIdentity/content``.
    let content: UInt64
    /// See ``ActionIdentity/origin``.
    let origin: UInt64
    let storage: RowStorage
    let constantTarget: [UInt8]?
    /// Nil for an archive.
    let unpack: RowUnpacker?
    let catalog: ActiveCatalog

    init(
        _ renderer: any RowRenderer, settings: WorkerSettings, content: UInt64, origin: UInt64,
        unpack: RowUnpacker?, catalog: ActiveCatalog
    ) {
        self.catalog = catalog
        self.unpack = unpack
        self.renderer = renderer
        order = settings.order
        slotRule = settings.slotRule
        self.content = content
        self.origin = origin
        storage = renderer.rowStorage
        constantTarget = renderer.constantTarget
    }

    /// What a frame of this format was rendered for; see ``StoredRow/definition``.
    func definition(of frame: RowFrame) -> UInt64 { frame.header.flags.contains(.hasOrigin) ? content : origin }

    var stored: QueueWriter.Format {
        QueueWriter.Format(
            content: content, origin: origin, target: constantTarget ?? [], attemptMark: AttemptNumber.mark,
            slotRule: slotRule)
    }
}
