import CCrypto

/// An ASN.1 value in the Distinguished Encoding Rules, with the values inside it. [X.690 §8.1, §10.1]
///
/// libcrypto reads only the tags and lengths. Its `d2i_X509` also decodes the public key, which takes far longer.
package struct DERValue: Sendable {
    package enum Tag: Sendable, Equatable {
        case universal(Int32)
        case contextSpecific(Int32)
        /// Of the application or the private class.
        case other

        package static let octetString = universal(V_ASN1_OCTET_STRING)
        package static let objectIdentifier = universal(V_ASN1_OBJECT)
        package static let teletexString = universal(V_ASN1_T61STRING)
        package static let bmpString = universal(V_ASN1_BMPSTRING)
    }

    private static let maxDepth = 50

    package let tag: Tag
    /// With the tag and the length.
    package let encoded: ArraySlice<UInt8>
    /// Nil for a constructed value.
    package let content: ArraySlice<UInt8>?
    /// The values inside a constructed value.
    package let items: [DERValue]

    /// - Returns: nil unless the bytes are exactly one value, which is valid at every depth.
    package init?(_ bytes: ArraySlice<UInt8>) {
        var rest = bytes
        self.init(&rest, depth: 1)
        guard rest.isEmpty else { return nil }
    }

    private init?(_ rest: inout ArraySlice<UInt8>, depth: Int) {
        guard depth <= Self.maxDepth, let header = Header(rest) else { return nil }
        tag = header.tag
        encoded = rest.prefix(header.totalLength)
        rest = rest.dropFirst(header.totalLength)
        var inner = encoded.suffix(header.contentLength)
        content = header.isConstructed ? nil : inner
        var items: [DERValue] = []
        while header.isConstructed, !inner.isEmpty {
            guard let item = DERValue(&inner, depth: depth + 1) else { return nil }
            items.append(item)
        }
        self.items = items
    }

    /// The arcs of an OBJECT IDENTIFIER; nil for any other value, and if an arc has more than 63 bits.
    ///
    /// The first number is split by 40, so an identifier from 2.40 upwards gets a first arc above 2. Stored access rules and
    /// sessions may hold such a name.
    package var objectIdentifier: [UInt64]? {
        guard tag == .objectIdentifier, let content, let last = content.last, last < 0x80 else { return nil }
        var numbers: [UInt64] = []
        var number: UInt64 = 0
        for byte in content {
            let hasLeadingZero = number == 0 && byte == 0x80
            guard !hasLeadingZero, number >> 56 == 0 else { return nil }
            number = number << 7 | UInt64(byte & 0x7F)
            if byte < 0x80 { numbers.append(exchange(&number, with: 0)) }
        }
        return [numbers[0] / 40, numbers[0] % 40] + numbers.dropFirst()
    }
}

private struct Header {
    let tag: DERValue.Tag
    let isConstructed: Bool
    let contentLength: Int
    let totalLength: Int

    /// - Returns: nil unless the bytes begin with a header in its shortest form, and hold the whole content.
    init?(_ bytes: ArraySlice<UInt8>) {
        var length = 0
        var number: Int32 = 0
        var tagClass: Int32 = 0
        let (flags, headerLength) = bytes.withUnsafeBufferPointer { buffer -> (Int32, Int) in
            guard let start = buffer.baseAddress else { return (-1, 0) }
            var position: UnsafePointer<UInt8>? = start
            let flags = ASN1_get_object(&position, &length, &number, &tagClass, buffer.count)
            return (flags, (position ?? start) - start)
        }
        // The other bits stand for an error and for an indefinite length.
        guard flags & ~V_ASN1_CONSTRUCTED == 0 else {
            ERR_clear_error()
            return nil
        }
        totalLength = headerLength + length
        guard Int32(exactly: length).map({ Int(ASN1_object_size(0, $0, number)) }) == totalLength else { return nil }
        switch tagClass {
        case V_ASN1_UNIVERSAL: tag = .universal(number)
        case V_ASN1_CONTEXT_SPECIFIC: tag = .contextSpecific(number)
        default: tag = .other
        }
        guard tag != .universal(V_ASN1_EOC) else { return nil }
        isConstructed = flags != 0
        contentLength = length
    }
}
