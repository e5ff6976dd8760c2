import ConfigSchema
import Dispatcher
import RowQueue

/// The keys and settings of all actions that run an SQL statement.
enum SQLFields {
    static let allowUnaffected = Field(
        "allow_unaffected", .bool, default: false, hotReload: true,
        doc: "Raises no alarm when many rows have no effect.")

    static func configure(_ worker: inout WorkerSettings, for action: SinkConfiguration) {
        worker.reportsUnaffectedRows = !action.values[allowUnaffected]
        // Without an order, no row has to wait behind one that is locked.
        if !worker.order.isOrdered { worker.stream = { $0.id.low } }
    }
}
