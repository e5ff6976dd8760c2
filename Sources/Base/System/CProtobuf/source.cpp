#include "source.h"

#include <google/protobuf/io/tokenizer.h>
#include <google/protobuf/io/zero_copy_stream_impl_lite.h>

#include <algorithm>
#include <map>

namespace sluice {
namespace {

constexpr size_t max_problems = 20;
constexpr int max_nesting = 30;
constexpr size_t max_name_bytes = 500;
constexpr int max_fields = 4096;
constexpr size_t max_comparisons = 2'000'000;

using Tokenizer = pb::io::Tokenizer;

struct Silence : pb::io::ErrorCollector {
    void AddError(int, int, const std::string &) override {}
};

/// Removes the options that do not affect values. Custom ones, and those of later versions of protoc, are then no errors.
template <class Node> void drop_options(Node &node) {
    if (!node.has_options()) return;
    auto &options = *node.mutable_options()->mutable_uninterpreted_option();
    int kept = 0;
    for (int index = 0; index < options.size(); index++) {
        const auto &name = options.Get(index).name();
        if (name.size() != 1 || name[0].is_extension()) continue;
        // Swapping keeps the addresses, by which places are found.
        if (name[0].name_part() == "packed" || name[0].name_part() == "allow_alias") options.SwapElements(kept++, index);
    }
    options.DeleteSubrange(kept, options.size() - kept);
}

template <class Nodes> void drop_all_options(Nodes *nodes) {
    for (auto &node : *nodes) drop_options(node);
}

/// The number of characters before a place in its line.
int characters_before(Place place, std::string_view text) {
    size_t at = 0;
    for (int line = 0; line < place.line && at < text.size(); at++) line += text[at] == '\n';
    int characters = 0;
    for (int column = 0; column < place.column && at < text.size(); at++) {
        column += text[at] == '\t' ? 8 - column % 8 : 1;
        characters += (text[at] & 0xC0) != 0x80;
    }
    return characters;
}

}  // namespace

Source::Source(std::string path, std::string_view text, Session &session)
    : path_(std::move(path)), text_(text), session_(session) {}

bool Source::scan() {
    session_.bytes += text_.size();
    if (session_.bytes > max_schema_bytes) {
        report({}, "the schema's files exceed the limit of 2 MiB in total; remove the types that no payload uses");
        return false;
    }
    pb::io::ArrayInputStream input(text_.data(), static_cast<int>(text_.size()));
    // The parser reports these errors.
    Silence silence;
    Tokenizer tokens(&input, &silence);
    int depth = 0;
    size_t name_bytes = 0;
    bool is_in_import = false;
    while (!has_failed_ && tokens.Next()) {
        const auto &token = tokens.current();
        const auto &previous = tokens.previous();
        const Place place{token.line, token.column};
        if (previous.type == Tokenizer::TYPE_START && token.text == "edition") {
            report(place, "editions are not supported; write `syntax = \"proto3\";` or `syntax = \"proto2\";` instead");
        }
        if (token.text == "{" && ++depth > max_nesting) report(place, "blocks are nested deeper than 30 levels");
        // After `default =` the parser takes any token as the value.
        if (token.text == "}" && previous.text != "=" && depth > 0) depth--;

        if (token.text != "." && previous.text != ".") name_bytes = 0;
        if (token.type == Tokenizer::TYPE_IDENTIFIER || token.text == ".") name_bytes += token.text.size();
        if (name_bytes > max_name_bytes) report(place, "the name is longer than 500 bytes");

        if (is_in_import && token.type == Tokenizer::TYPE_STRING) {
            // Adjacent strings are one.
            if (previous.type != Tokenizer::TYPE_STRING) imports.push_back({"", place});
            Tokenizer::ParseStringAppend(token.text, &imports.back().path);
        } else if (token.text != "public" && token.text != "weak") {
            is_in_import = depth == 0 && token.text == "import";
        }
    }
    return !has_failed_;
}

bool Source::parse() {
    pb::io::ArrayInputStream input(text_.data(), static_cast<int>(text_.size()));
    Tokenizer tokens(&input, this);
    pb::compiler::Parser parser;
    parser.RecordErrorsTo(this);
    parser.RecordSourceLocationsTo(&places_);
    tree.set_name(path_);
    if (!parser.Parse(&tokens, &tree) && !has_failed_) report({}, "the file is not a valid .proto file");
    if (has_failed_) return false;

    delete tree.release_source_code_info();
    tree.clear_service();
    drop_options(tree);
    drop_all_options(tree.mutable_extension());
    for (auto &message : *tree.mutable_message_type()) prepare(message, tree.package().size());
    for (auto &enumeration : *tree.mutable_enum_type()) prepare(enumeration);
    return !has_failed_;
}

void Source::prepare(pb::DescriptorProto &message, size_t scope_length) {
    const size_t name_length = scope_length + 1 + message.name().size();
    if (name_length > max_name_bytes) {
        return report(place_of(&message, NAME), "the message's full name is longer than 500 bytes");
    }
    if (message.field_size() > max_fields) return report(place_of(&message, NAME), "the message has more than 4,096 fields");
    count_comparisons(message, message.reserved_range_size() + message.extension_range_size(), message.field_size());
    locate_map_entries(message);
    drop_options(message);
    drop_all_options(message.mutable_field());
    drop_all_options(message.mutable_extension());
    drop_all_options(message.mutable_extension_range());
    drop_all_options(message.mutable_oneof_decl());
    for (auto &nested : *message.mutable_nested_type()) prepare(nested, name_length);
    for (auto &enumeration : *message.mutable_enum_type()) prepare(enumeration);
}

void Source::prepare(pb::EnumDescriptorProto &enumeration) {
    count_comparisons(enumeration, enumeration.reserved_range_size(), enumeration.value_size());
    drop_options(enumeration);
    drop_all_options(enumeration.mutable_value());
}

/// The parser makes a message for each map, and records no place for it. It gets that of the map's field.
void Source::locate_map_entries(const pb::DescriptorProto &message) {
    std::map<std::string_view, const pb::DescriptorProto *> entries;
    for (const auto &nested : message.nested_type()) {
        if (nested.options().map_entry()) entries[nested.name()] = &nested;
    }
    for (const auto &field : message.field()) {
        const auto entry = entries.find(field.type_name());
        if (entry == entries.end()) continue;
        const Place place = place_of(&field, TYPE);
        places_.Add(entry->second, NAME, place.line, place.column);
        for (const auto &part : entry->second->field()) places_.Add(&part, NAME, place.line, place.column);
    }
}

/// libprotobuf compares each range with each other range and each member.
void Source::count_comparisons(const pb::Message &type, size_t ranges, size_t members) {
    session_.comparisons += ranges * (ranges + members);
    if (ranges > 0 && session_.comparisons > max_comparisons) {
        report(place_of(&type, NAME), "the schema has too many reserved numbers; join them into ranges with `to`");
    }
}

void Source::report(Place place, const std::string &message) {
    has_failed_ = true;
    if (session_.problems.size() >= max_problems) return;
    session_.problems.push_back({path_, place.line + 1, characters_before(place, text_) + 1, message});
}

void Source::AddError(int line, int column, const std::string &message) {
    report({std::max(line, 0), std::max(column, 0)}, message);
}

void Source::AddError(const std::string &, const std::string &element, const pb::Message *node, Part part,
                      const std::string &message) {
    Place place = place_of(node, part);
    for (const auto &import : imports) {
        if (part == IMPORT && import.path == element) place = import.place;
    }
    report(place, message);
}

Place Source::place_of(const pb::Message *node, Part part) const {
    Place place;
    for (Part candidate : {part, NAME, NUMBER}) {
        if (places_.Find(node, candidate, &place.line, &place.column)) return place;
    }
    return {};
}

}  // namespace sluice
