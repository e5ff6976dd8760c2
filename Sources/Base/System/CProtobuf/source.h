// One .proto file, from its text to its syntax tree.
#pragma once

#include <google/protobuf/compiler/parser.h>
#include <google/protobuf/descriptor.pb.h>

#include <string>
#include <string_view>
#include <vector>

namespace sluice {

namespace pb = google::protobuf;

/// Of all files of a schema together.
constexpr size_t max_schema_bytes = 2 << 20;

/// As libprotobuf counts: from 0, in bytes, with a tab stop every 8 columns.
struct Place {
    int line = 0;
    int column = 0;
};

struct Problem {
    std::string file;
    /// From 1, like the column, which counts characters.
    int line;
    int column;
    std::string message;
};

struct Import {
    std::string path;
    Place place;
};

/// What the files of one schema share.
struct Session {
    std::vector<Problem> problems;
    size_t bytes = 0;
    /// The comparisons with reserved and extension ranges that libprotobuf will make.
    size_t comparisons = 0;
};

class Source : public pb::io::ErrorCollector, public pb::DescriptorPool::ErrorCollector {
  public:
    /// The text and the session outlive it.
    Source(std::string path, std::string_view text, Session &session);

    /// Finds the imports, and refuses a file that libprotobuf's recursive parser must not see.
    bool scan();
    /// After `scan`.
    bool parse();
    void report(Place place, const std::string &message);

    std::vector<Import> imports;
    pb::FileDescriptorProto tree;

  private:
    using Part = pb::DescriptorPool::ErrorCollector::ErrorLocation;

    void AddError(int line, int column, const std::string &message) override;
    void AddError(const std::string &file, const std::string &element, const pb::Message *node, Part part,
                  const std::string &message) override;
    Place place_of(const pb::Message *node, Part part) const;
    void prepare(pb::DescriptorProto &message, size_t scope_length);
    void prepare(pb::EnumDescriptorProto &enumeration);
    void locate_map_entries(const pb::DescriptorProto &message);
    void count_comparisons(const pb::Message &type, size_t ranges, size_t members);

    std::string path_;
    std::string_view text_;
    Session &session_;
    pb::compiler::SourceLocationTable places_;
    bool has_failed_ = false;
};

}  // namespace sluice
