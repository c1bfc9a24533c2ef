/* Parser for serialised Java objects (Java Object Serialization Specification, chapter 6). No code
 * is run: a class is only a name with fields. Features that no message to us uses are rejected:
 * Externalizable objects, proxies, and arrays other than byte arrays. Thread: any. */
#ifndef ALX_BASE_JAVA_OBJECT_H
#define ALX_BASE_JAVA_OBJECT_H

#include <stddef.h>
#include <stdint.h>

#include "common/base/arena.h"

enum java_kind {
    JAVA_NUMBER, /* boolean (0 or 1), byte, char, short, int, long */
    JAVA_FLOAT,  /* float or double: its value is not kept */
    JAVA_STRING,
    JAVA_BYTES,
    JAVA_ENUM,  /* @text is the name of the constant */
    JAVA_CLASS, /* the class itself */
    JAVA_OBJECT,
};

/* A value in the stream. Back references share the value, so the graph may have cycles: follow only
 * known fields. */
struct java_value {
    enum java_kind kind;
    const char
        *class_name;  /* "java.util.HashSet" of JAVA_ENUM, JAVA_CLASS and JAVA_OBJECT, else NULL */
    int64_t number;   /* JAVA_NUMBER */
    const char *text; /* JAVA_STRING and JAVA_ENUM: UTF-8 */
    const uint8_t *bytes; /* JAVA_BYTES */
    size_t bytes_count;
    /* JAVA_OBJECT: the fields of all its classes, and the objects in their custom data, in order
     * (for a collection, its elements). NULL represents null. */
    struct java_field *fields;
    size_t fields_count;
    const struct java_value **items;
    size_t items_count;
};

struct java_field {
    const char *name;
    const struct java_value *value; /* NULL: null */
};

/* Parse a stream that holds exactly one object. The result lives in @arena, whose limit bounds
 * memory use: hostile input can need several hundred times @length.
 *
 * INVALID_ARGUMENT    malformed or unsupported input
 * RESOURCE_EXHAUSTED  @arena is full */
ALX_MUST_USE enum alx_code java_object_read(const uint8_t *data, size_t length, struct arena *arena,
                                            const struct java_value **out_object,
                                            struct alx_error *err);

/* Return the field with @name and @kind, or NULL if it is missing or null. */
const struct java_value *java_object_field(const struct java_value *object, const char *name,
                                           enum java_kind kind);

#endif
