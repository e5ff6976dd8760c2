import Buffers
import JSONTree
package import MQTTCodec

extension Properties {
    /// Those with which a message was published.
    /// - Parameter detail: the column of its row in the archive.
    package init(archived detail: [UInt8]) {
        self.init()
        guard let details = JSONValue(detail), let given = details["pub_props"] else { return }
        payloadFormatIndicator = given["Payload-Format-Indicator"]?.integer.map(UInt8.init(clamping:))
        messageExpiryInterval = given["Message-Expiry-Interval"]?.integer.map(UInt32.init(clamping:))
        contentType = given["Content-Type"]?.string
        responseTopic = given["Response-Topic"]?.string
        correlationData =
            details["correlation_data_base64"]?.string.flatMap { Base64.decode($0.utf8) }
            ?? given["Correlation-Data"]?.string.map { Array($0.utf8) }
        userProperties = (given["User-Property-Pairs"]?.items ?? []).map {
            .init(name: $0["key"]?.string ?? "", value: $0["value"]?.string ?? "")
        }
    }
}
