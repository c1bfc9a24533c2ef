/* Recursive-descent parser with one function per grammar rule. Counts are untrusted: memory is
 * allocated only if the input is long enough to hold that many items. */
#include "common/base/java_object.h"

#include <string.h>

#define MAGIC 0xaced0005u /* and version 5 */
#define FIRST_HANDLE 0x7e0000u
#define DEPTH_MAX 32 /* of nested objects and of superclasses */

enum { /* TC_... */
       NULL_REFERENCE = 0x70,
       REFERENCE = 0x71,
       CLASS_DESCRIPTION = 0x72,
       OBJECT = 0x73,
       STRING = 0x74,
       ARRAY = 0x75,
       CLASS = 0x76,
       BLOCK_DATA = 0x77,
       END_BLOCK_DATA = 0x78,
       BLOCK_DATA_LONG = 0x7a,
       LONG_STRING = 0x7c,
       ENUM = 0x7e,
};

enum { /* SC_... */
       HAS_WRITTEN = 0x01,
       SERIALIZABLE = 0x02,
       IS_ENUM = 0x10,
};

struct field_description {
    const char *name;
    uint8_t type; /* B C D F I J S Z [ L */
};

struct class_description {
    const char *name;
    uint8_t flags;
    struct field_description *fields;
    size_t fields_count;
    const struct class_description *superclass;
};

/* Target of a back reference: a class description or a value. */
struct handle {
    const struct class_description *description;
    const struct java_value *value;
};

struct reader {
    const uint8_t *at, *end;
    struct arena *arena;
    struct alx_error *err;
    struct handle *handles;
    size_t handles_count, handles_max;
    unsigned depth;
};

static enum alx_code read_value(struct reader *reader, const struct java_value **out);

/* --- Bytes --- */

static enum alx_code malformed(struct reader *reader, const char *what)
{
    return alx_fail(reader->err, ALX_INVALID_ARGUMENT, "a serialised Java object: %s", what);
}

static enum alx_code fail_too_large(struct reader *reader)
{
    return alx_fail(reader->err, ALX_RESOURCE_EXHAUSTED, "a serialised Java object is too large");
}

static enum alx_code read_bytes(struct reader *reader, uint64_t count, const uint8_t **out)
{
    if (count > (uint64_t)(reader->end - reader->at)) {
        return malformed(reader, "it is truncated");
    }
    *out = reader->at;
    reader->at += count;
    return ALX_OK;
}

/* A big-endian number of @bytes. */
static enum alx_code read_number(struct reader *reader, unsigned bytes, uint64_t *out)
{
    const uint8_t *from = NULL;
    enum alx_code code = read_bytes(reader, bytes, &from);

    *out = 0;
    for (unsigned i = 0; code == ALX_OK && i < bytes; i++) {
        *out = *out << 8 | from[i];
    }
    return code;
}

/* Decode one UTF-16 unit from Java's modified UTF-8. Returns its length, or 0 if invalid. */
static size_t decode_unit(const uint8_t *at, size_t left, uint32_t *out_unit)
{
    if (at[0] < 0x80) {
        *out_unit = at[0];
        return at[0] == 0 ? 0 : 1;
    }
    if ((at[0] & 0xe0) == 0xc0 && left >= 2 && (at[1] & 0xc0) == 0x80) {
        *out_unit = (at[0] & 0x1fu) << 6 | (at[1] & 0x3fu);
        return *out_unit < 0x80 ? 0 : 2; /* reject C0 80, the encoding of NUL */
    }
    if ((at[0] & 0xf0) == 0xe0 && left >= 3 && (at[1] & 0xc0) == 0x80 && (at[2] & 0xc0) == 0x80) {
        *out_unit = (at[0] & 0x0fu) << 12 | (at[1] & 0x3fu) << 6 | (at[2] & 0x3fu);
        return *out_unit < 0x800 ? 0 : 3;
    }
    return 0;
}

/* Convert to UTF-8. Only surrogate pairs differ: they take six bytes instead of four. */
static enum alx_code read_text(struct reader *reader, uint64_t length, const char **out)
{
    const uint8_t *from = NULL;
    enum alx_code code = read_bytes(reader, length, &from);
    char *text = code == ALX_OK ? arena_alloc(reader->arena, length + 1) : NULL, *to = text;

    if (text == NULL) {
        return code == ALX_OK ? fail_too_large(reader) : code;
    }
    for (size_t done = 0; done < length;) {
        uint32_t unit, low = 0;
        size_t bytes = decode_unit(from + done, length - done, &unit);
        size_t more = 0;

        if (bytes == 3 && unit >= 0xd800 && unit < 0xdc00 && done + 3 < length) {
            more = decode_unit(from + done + 3, length - done - 3, &low);
        }
        if (more == 3 && low >= 0xdc00 && low < 0xe000) {
            unit = 0x10000 + ((unit - 0xd800) << 10) + (low - 0xdc00);
            *to++ = (char)(0xf0 | unit >> 18);
            *to++ = (char)(0x80 | (unit >> 12 & 0x3f));
            *to++ = (char)(0x80 | (unit >> 6 & 0x3f));
            *to++ = (char)(0x80 | (unit & 0x3f));
            done += 6;
        } else if (bytes == 0 || (unit >= 0xd800 && unit < 0xe000)) {
            return malformed(reader, "invalid string encoding");
        } else {
            memcpy(to, from + done, bytes);
            to += bytes;
            done += bytes;
        }
    }
    *to = '\0';
    *out = text;
    return ALX_OK;
}

static enum alx_code read_short_text(struct reader *reader, const char **out)
{
    uint64_t length;
    enum alx_code code = read_number(reader, 2, &length);

    return code == ALX_OK ? read_text(reader, length, out) : code;
}

/* --- Handles --- */

/* Assign the next handle. Each takes at least three input bytes, so the table is large enough. */
static enum alx_code add_handle(struct reader *reader, struct handle handle)
{
    if (reader->handles_count == reader->handles_max) {
        return malformed(reader, "it has more objects than bytes");
    }
    reader->handles[reader->handles_count++] = handle;
    return ALX_OK;
}

static enum alx_code read_handle(struct reader *reader, struct handle *out)
{
    uint64_t number;
    enum alx_code code = read_number(reader, 4, &number);

    if (code == ALX_OK &&
        (number < FIRST_HANDLE || number - FIRST_HANDLE >= reader->handles_count)) {
        return malformed(reader, "invalid back reference");
    }
    if (code == ALX_OK) {
        *out = reader->handles[number - FIRST_HANDLE];
    }
    return code;
}

/* Allocate a zeroed value of @kind. */
static enum alx_code new_value(struct reader *reader, enum java_kind kind, struct java_value **out)
{
    *out = arena_zalloc(reader->arena, sizeof(**out));
    if (*out == NULL) {
        return fail_too_large(reader);
    }
    (*out)->kind = kind;
    return ALX_OK;
}

static enum alx_code new_object(struct reader *reader, enum java_kind kind, const char *class_name,
                                struct java_value **out)
{
    enum alx_code code = new_value(reader, kind, out);

    if (code == ALX_OK) {
        (*out)->class_name = class_name;
        code = add_handle(reader, (struct handle){.value = *out});
    }
    return code;
}

/* --- Classes --- */

static enum alx_code read_description(struct reader *reader,
                                      const struct class_description **out_description);

static enum alx_code read_field_description(struct reader *reader, struct field_description *out)
{
    uint64_t type;
    const struct java_value *class_name;
    enum alx_code code = read_number(reader, 1, &type);

    if (code == ALX_OK && (type == 0 || strchr("BCDFIJSZ[L", (int)type) == NULL)) {
        return malformed(reader, "a field of an unknown type");
    }
    out->type = (uint8_t)type;
    code = code == ALX_OK ? read_short_text(reader, &out->name) : code;
    if (code != ALX_OK || (type != '[' && type != 'L')) {
        return code;
    }
    code = read_value(reader, &class_name);
    if (code == ALX_OK && (class_name == NULL || class_name->kind != JAVA_STRING)) {
        return malformed(reader, "a field without a class");
    }
    return code;
}

static enum alx_code read_fields_description(struct reader *reader,
                                             struct class_description *description)
{
    uint64_t count;
    enum alx_code code = read_number(reader, 2, &count);

    if (code == ALX_OK && count > (uint64_t)(reader->end - reader->at) / 3) {
        return malformed(reader, "it is truncated");
    }
    if (code != ALX_OK) {
        return code;
    }
    description->fields = arena_alloc(reader->arena, count * sizeof(*description->fields));
    if (description->fields == NULL) {
        return fail_too_large(reader);
    }
    while (code == ALX_OK && description->fields_count < count) {
        code = read_field_description(reader, &description->fields[description->fields_count++]);
    }
    return code;
}

static enum alx_code read_new_description(struct reader *reader,
                                          const struct class_description **out_description)
{
    struct class_description *description = arena_zalloc(reader->arena, sizeof(*description));
    uint64_t version, flags, end;
    enum alx_code code;

    if (description == NULL) {
        return fail_too_large(reader);
    }
    *out_description = description;
    code = read_short_text(reader, &description->name);
    code = code == ALX_OK ? read_number(reader, 8, &version) : code;
    code = code == ALX_OK ? add_handle(reader, (struct handle){.description = description}) : code;
    code = code == ALX_OK ? read_number(reader, 1, &flags) : code;
    if (code != ALX_OK) {
        return code;
    }
    description->flags = (uint8_t)flags;
    code = read_fields_description(reader, description);
    code = code == ALX_OK ? read_number(reader, 1, &end) : code;
    if (code == ALX_OK && end != END_BLOCK_DATA) {
        return malformed(reader, "a class with annotations");
    }
    return code == ALX_OK ? read_description(reader, &description->superclass) : code;
}

/* Yields NULL if there is no superclass. */
static enum alx_code read_description(struct reader *reader,
                                      const struct class_description **out_description)
{
    struct handle handle;
    uint64_t type;
    enum alx_code code = read_number(reader, 1, &type);

    *out_description = NULL;
    if (code != ALX_OK || type == NULL_REFERENCE) {
        return code;
    }
    if (type == REFERENCE) {
        code = read_handle(reader, &handle);
        if (code == ALX_OK && handle.description == NULL) {
            return malformed(reader, "an object in the place of a class");
        }
        *out_description = code == ALX_OK ? handle.description : NULL;
        return code;
    }
    if (type != CLASS_DESCRIPTION) {
        return malformed(reader, "a class of an unknown kind");
    }
    if (reader->depth == DEPTH_MAX) {
        return malformed(reader, "it is nested too deeply");
    }
    reader->depth++;
    code = read_new_description(reader, out_description);
    reader->depth--;
    return code;
}

static enum alx_code read_class(struct reader *reader, const struct class_description **out)
{
    enum alx_code code = read_description(reader, out);

    return code == ALX_OK && *out == NULL ? malformed(reader, "an object without a class") : code;
}

/* --- Objects --- */

static enum alx_code read_field(struct reader *reader, uint8_t type, const struct java_value **out)
{
    static const char types[] = "BZCSIFJD";
    static const unsigned char bytes[] = {1, 1, 2, 2, 4, 4, 8, 8};
    struct java_value *value;
    uint64_t number;
    unsigned width;
    enum alx_code code;

    if (type == '[' || type == 'L') {
        return read_value(reader, out);
    }
    width = bytes[strchr(types, type) - types];
    code = read_number(reader, width, &number);
    code = code == ALX_OK
               ? new_value(reader, type == 'F' || type == 'D' ? JAVA_FLOAT : JAVA_NUMBER, &value)
               : code;
    if (code != ALX_OK) {
        return code;
    }
    if (value->kind == JAVA_NUMBER) {
        unsigned unused = 64 - 8 * width;

        value->number = type == 'C' ? (int64_t)number : (int64_t)(number << unused) >> unused;
    }
    *out = value;
    return ALX_OK;
}

/* Read a class's custom data up to its end marker: opaque bytes and objects. */
static enum alx_code read_custom_data(struct reader *reader, struct java_value *object)
{
    size_t capacity = object->items_count;
    enum alx_code code = ALX_OK;

    while (code == ALX_OK) {
        uint8_t type = reader->at < reader->end ? *reader->at : 0;
        const uint8_t *bytes;
        uint64_t length;

        if (type == END_BLOCK_DATA) {
            reader->at++;
            return ALX_OK;
        }
        if (type == BLOCK_DATA || type == BLOCK_DATA_LONG) {
            reader->at++;
            code = read_number(reader, type == BLOCK_DATA ? 1 : 4, &length);
            code = code == ALX_OK ? read_bytes(reader, length, &bytes) : code;
            continue;
        }
        if (object->items_count == capacity) {
            const struct java_value **items;

            capacity = capacity == 0 ? 4 : 2 * capacity;
            items = arena_alloc(reader->arena, capacity * sizeof(*items));
            if (items == NULL) {
                return fail_too_large(reader);
            }
            if (object->items_count > 0) {
                memcpy(items, object->items, object->items_count * sizeof(*items));
            }
            object->items = items;
        }
        code = read_value(reader, &object->items[object->items_count]);
        object->items_count += code == ALX_OK;
    }
    return code;
}

/* Read the object's data in stream order, topmost superclass first. */
static enum alx_code read_object_data(struct reader *reader,
                                      const struct class_description *description,
                                      struct java_value *object)
{
    const struct class_description *classes[DEPTH_MAX];
    size_t classes_count = 0, fields_count = 0;
    enum alx_code code = ALX_OK;

    for (; description != NULL; description = description->superclass) {
        if (classes_count == DEPTH_MAX) {
            return malformed(reader, "it is nested too deeply");
        }
        if ((description->flags & ~HAS_WRITTEN) != SERIALIZABLE) {
            return malformed(reader, "an object that only its own class can read");
        }
        classes[classes_count++] = description;
        fields_count += description->fields_count;
    }
    if (fields_count > (size_t)(reader->end - reader->at)) {
        return malformed(reader, "it is truncated");
    }
    object->fields = arena_alloc(reader->arena, fields_count * sizeof(*object->fields));
    if (object->fields == NULL) {
        return fail_too_large(reader);
    }
    while (code == ALX_OK && classes_count-- > 0) {
        const struct class_description *own = classes[classes_count];

        for (size_t i = 0; code == ALX_OK && i < own->fields_count; i++) {
            const struct java_value *value;

            code = read_field(reader, own->fields[i].type, &value);
            if (code == ALX_OK) {
                object->fields[object->fields_count++] =
                    (struct java_field){.name = own->fields[i].name, .value = value};
            }
        }
        if (code == ALX_OK && (own->flags & HAS_WRITTEN) != 0) {
            code = read_custom_data(reader, object);
        }
    }
    return code;
}

static enum alx_code read_object(struct reader *reader, const struct java_value **out)
{
    const struct class_description *description;
    struct java_value *object;
    enum alx_code code = read_class(reader, &description);

    code = code == ALX_OK ? new_object(reader, JAVA_OBJECT, description->name, &object) : code;
    if (code != ALX_OK) {
        return code;
    }
    *out = object;
    return read_object_data(reader, description, object);
}

static enum alx_code read_class_itself(struct reader *reader, const struct java_value **out)
{
    const struct class_description *description;
    struct java_value *value;
    enum alx_code code = read_class(reader, &description);

    code = code == ALX_OK ? new_object(reader, JAVA_CLASS, description->name, &value) : code;
    *out = code == ALX_OK ? value : NULL;
    return code;
}

static enum alx_code read_constant(struct reader *reader, const struct java_value **out)
{
    const struct class_description *description;
    const struct java_value *name;
    struct java_value *value;
    enum alx_code code = read_class(reader, &description);

    code = code == ALX_OK ? new_object(reader, JAVA_ENUM, description->name, &value) : code;
    code = code == ALX_OK ? read_value(reader, &name) : code;
    if (code != ALX_OK) {
        return code;
    }
    if ((description->flags & IS_ENUM) == 0 || name == NULL || name->kind != JAVA_STRING) {
        return malformed(reader, "a constant without a name");
    }
    value->text = name->text;
    *out = value;
    return ALX_OK;
}

static enum alx_code read_array(struct reader *reader, const struct java_value **out)
{
    const struct class_description *description;
    struct java_value *value;
    uint64_t count;
    enum alx_code code = read_class(reader, &description);

    if (code == ALX_OK && strcmp(description->name, "[B") != 0) {
        return malformed(reader, "an array that is not a byte array");
    }
    code = code == ALX_OK ? new_object(reader, JAVA_BYTES, NULL, &value) : code;
    code = code == ALX_OK ? read_number(reader, 4, &count) : code;
    code = code == ALX_OK ? read_bytes(reader, count, &value->bytes) : code;
    if (code == ALX_OK) {
        value->bytes_count = count;
        *out = value;
    }
    return code;
}

static enum alx_code read_string(struct reader *reader, unsigned length_bytes,
                                 const struct java_value **out)
{
    struct java_value *value;
    uint64_t length;
    enum alx_code code = new_object(reader, JAVA_STRING, NULL, &value);

    code = code == ALX_OK ? read_number(reader, length_bytes, &length) : code;
    if (code != ALX_OK) {
        return code;
    }
    *out = value;
    return read_text(reader, length, &value->text);
}

static enum alx_code read_reference(struct reader *reader, const struct java_value **out)
{
    struct handle handle;
    enum alx_code code = read_handle(reader, &handle);

    if (code == ALX_OK && handle.value == NULL) {
        return malformed(reader, "a class in the place of an object");
    }
    *out = code == ALX_OK ? handle.value : NULL;
    return code;
}

static enum alx_code read_value_of(struct reader *reader, uint64_t type,
                                   const struct java_value **out)
{
    switch (type) {
    case NULL_REFERENCE:
        *out = NULL;
        return ALX_OK;
    case REFERENCE:
        return read_reference(reader, out);
    case OBJECT:
        return read_object(reader, out);
    case STRING:
        return read_string(reader, 2, out);
    case LONG_STRING:
        return read_string(reader, 8, out);
    case ARRAY:
        return read_array(reader, out);
    case CLASS:
        return read_class_itself(reader, out);
    case ENUM:
        return read_constant(reader, out);
    default:
        return malformed(reader, "an object of an unknown kind");
    }
}

static enum alx_code read_value(struct reader *reader, const struct java_value **out)
{
    uint64_t type;
    enum alx_code code = read_number(reader, 1, &type);

    if (code == ALX_OK && reader->depth == DEPTH_MAX) {
        return malformed(reader, "it is nested too deeply");
    }
    reader->depth++;
    code = code == ALX_OK ? read_value_of(reader, type, out) : code;
    reader->depth--;
    return code;
}

enum alx_code java_object_read(const uint8_t *data, size_t length, struct arena *arena,
                               const struct java_value **out_object, struct alx_error *err)
{
    struct reader reader = {
        .at = data, .end = data + length, .arena = arena, .err = err, .handles_max = length / 3};
    uint64_t magic;
    enum alx_code code = read_number(&reader, 4, &magic);

    if (code == ALX_OK && magic != MAGIC) {
        return malformed(&reader, "bad magic number");
    }
    reader.handles = arena_alloc(arena, reader.handles_max * sizeof(*reader.handles));
    if (reader.handles == NULL) {
        return fail_too_large(&reader);
    }
    code = code == ALX_OK ? read_value(&reader, out_object) : code;
    if (code == ALX_OK &&
        (*out_object == NULL || (*out_object)->kind != JAVA_OBJECT || reader.at != reader.end)) {
        return malformed(&reader, "not one object");
    }
    return code;
}

const struct java_value *java_object_field(const struct java_value *object, const char *name,
                                           enum java_kind kind)
{
    for (size_t i = 0; i < object->fields_count; i++) {
        const struct java_value *value = object->fields[i].value;

        if (strcmp(object->fields[i].name, name) == 0) {
            return value != NULL && value->kind == kind ? value : NULL;
        }
    }
    return NULL;
}
