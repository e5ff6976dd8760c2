// libjq's functions, found at run time, so that nothing is linked. They are those of jq 1.6 to 1.8.
#pragma once

#include <stdbool.h>

// A JSON value; the functions consume (free) what they are given, apart from `copy` and `characters`.
typedef struct {
    unsigned char kind_flags;
    unsigned char pad;
    unsigned short offset;
    int size;
    union {
        void *pointer;
        double number;
    } content;
} jv;

enum { JV_INVALID = 0, JV_STRING = 5 };

typedef struct jq_state jq_state;
typedef void (*jq_message)(void *data, jv message);

extern struct jq_library {
    jq_state *(*initialize)(void);
    void (*teardown)(jq_state **);
    void (*set_error_callback)(jq_state *, jq_message, void *data);
    int (*compile)(jq_state *, const char *program);
    void (*start)(jq_state *, jv input, int flags);
    jv (*next)(jq_state *);
    jv (*parse)(const char *text, int length);
    jv (*dump)(jv, int flags);
    jv (*copy)(jv);
    jv (*message)(jv);
    void (*free)(jv);
    int (*kind)(jv);
    int (*byte_count)(jv);
    int (*has_message)(jv);
    const char *(*characters)(jv);
} jq;

// Whether the library is there with all of them.
bool jq_load(void);
