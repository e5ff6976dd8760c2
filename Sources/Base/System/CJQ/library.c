#include "library.h"

#include <dlfcn.h>

struct jq_library jq;

bool jq_load(void) {
    void *handle = dlopen("libjq.so.1", RTLD_NOW | RTLD_LOCAL);
    if (!handle) return false;
    // POSIX asks that a symbol's address fits a pointer to a function.
    struct { const char *name; void *slot; } symbols[] = {
        {"jq_init", &jq.initialize},
        {"jq_teardown", &jq.teardown},
        {"jq_set_error_cb", &jq.set_error_callback},
        {"jq_compile", &jq.compile},
        {"jq_start", &jq.start},
        {"jq_next", &jq.next},
        {"jv_parse_sized", &jq.parse},
        {"jv_dump_string", &jq.dump},
        {"jv_copy", &jq.copy},
        {"jv_invalid_get_msg", &jq.message},
        {"jv_free", &jq.free},
        {"jv_get_kind", &jq.kind},
        {"jv_string_length_bytes", &jq.byte_count},
        {"jv_invalid_has_msg", &jq.has_message},
        {"jv_string_value", &jq.characters},
    };
    for (unsigned i = 0; i < sizeof symbols / sizeof *symbols; i++) {
        void *address = dlsym(handle, symbols[i].name);
        if (!address) return false;
        *(void **)symbols[i].slot = address;
    }
    return true;
}
