// The reference of `make bench-rules` for protobuf: libprotobuf parses vehicle.bin into a dynamic message and prints it as
// JSON. Prints the nanoseconds of CPU time per message, as the median of five runs.
//   protobuf_json Benchmarks/RuleBench/Payloads
#include <google/protobuf/compiler/importer.h>
#include <google/protobuf/dynamic_message.h>
#include <google/protobuf/util/json_util.h>

#include <algorithm>
#include <cstdio>
#include <cstdlib>
#include <ctime>
#include <fstream>
#include <iterator>
#include <memory>

namespace pb = google::protobuf;

static void require(bool condition, const char *problem) {
    if (condition) return;
    std::fprintf(stderr, "protobuf_json: %s\n", problem);
    std::exit(2);
}

static double cpu_nanoseconds() {
    timespec time;
    clock_gettime(CLOCK_THREAD_CPUTIME_ID, &time);
    return time.tv_sec * 1e9 + time.tv_nsec;
}

int main(int count, char **arguments) {
    require(count == 2, "name the folder of vehicle.proto and vehicle.bin");
    const std::string folder = arguments[1];
    pb::compiler::DiskSourceTree sources;
    sources.MapPath("", folder);
    pb::compiler::Importer importer(&sources, nullptr);
    require(importer.Import("vehicle.proto"), "vehicle.proto cannot be compiled");
    std::ifstream file(folder + "/vehicle.bin", std::ios::binary);
    require(file.good(), "vehicle.bin cannot be read");
    const std::string payload(std::istreambuf_iterator<char>(file), {});

    pb::DynamicMessageFactory factory;
    // The message and the text are reused, as the evaluator reuses its memory.
    const std::unique_ptr<pb::Message> message(
        factory.GetPrototype(importer.pool()->FindMessageTypeByName("fleet.State"))->New());
    std::string json;
    pb::util::JsonPrintOptions options;
    options.preserve_proto_field_names = true;

    constexpr int repetitions = 1000;
    double runs[5];
    for (double &run : runs) {
        const double start = cpu_nanoseconds();
        for (int repetition = 0; repetition < repetitions; repetition++) {
            json.clear();
            require(message->ParseFromString(payload), "vehicle.bin is not a fleet.State");
            require(pb::util::MessageToJsonString(*message, &json, options).ok(), "the message cannot be printed");
        }
        run = (cpu_nanoseconds() - start) / repetitions;
    }
    std::sort(std::begin(runs), std::end(runs));
    std::printf("%.0f\n", runs[2]);
}
