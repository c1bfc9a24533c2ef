#include "master/journal/message_json.h"

#include <inttypes.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/conf/conf.h"
#include "common/conf/secret.h"

static json_t *hex_json(uint64_t value)
{
    char text[24];

    (void)snprintf(text, sizeof(text), "0x%016" PRIx64, value);
    return json_string(text);
}

/* jansson's integers are signed. */
static json_t *unsigned_json(uint64_t value)
{
    return value <= INT64_MAX ? json_integer((json_int_t)value) : hex_json(value);
}

static bool is_plain(const ProtobufCBinaryData *data)
{
    for (size_t i = 0; i < data->len; i++) {
        if (data->data[i] < ' ' || data->data[i] > '~') {
            return false;
        }
    }
    return data->len < 2 || memcmp(data->data, "0x", 2) != 0;
}

static json_t *bytes_json(const ProtobufCBinaryData *data)
{
    char *text;
    json_t *json;

    if (is_plain(data)) {
        return json_stringn((const char *)data->data, data->len);
    }
    text = malloc(2 * data->len + 3);
    if (text == NULL) {
        return NULL;
    }
    memcpy(text, "0x", 3);
    for (size_t i = 0; i < data->len; i++) {
        (void)snprintf(text + 2 + 2 * i, 3, "%02x", data->data[i]);
    }
    json = json_string(text);
    free(text);
    return json;
}

/* Strings come from disk and may not be valid UTF-8. Those are shown like bytes. */
static json_t *text_json(const char *text)
{
    json_t *json = json_string(text);
    ProtobufCBinaryData data = {.len = strlen(text), .data = (uint8_t *)(uintptr_t)text};

    return json != NULL ? json : bytes_json(&data);
}

static json_t *enum_json(const ProtobufCEnumDescriptor *type, int value)
{
    const ProtobufCEnumValue *known = protobuf_c_enum_descriptor_get_value(type, value);

    return known != NULL ? json_string(known->name) : json_integer(value);
}

/* @at: one value, as protobuf-c lays it out. */
static json_t *value_json(const ProtobufCFieldDescriptor *field, const void *at)
{
    switch (field->type) {
    case PROTOBUF_C_TYPE_INT32:
    case PROTOBUF_C_TYPE_SINT32:
    case PROTOBUF_C_TYPE_SFIXED32:
        return json_integer(*(const int32_t *)at);
    case PROTOBUF_C_TYPE_INT64:
    case PROTOBUF_C_TYPE_SINT64:
    case PROTOBUF_C_TYPE_SFIXED64:
        return json_integer(*(const int64_t *)at);
    case PROTOBUF_C_TYPE_UINT32:
    case PROTOBUF_C_TYPE_FIXED32:
        return json_integer(*(const uint32_t *)at);
    case PROTOBUF_C_TYPE_UINT64:
        return unsigned_json(*(const uint64_t *)at);
    case PROTOBUF_C_TYPE_FIXED64:
        return hex_json(*(const uint64_t *)at);
    case PROTOBUF_C_TYPE_FLOAT:
        return json_real((double)*(const float *)at);
    case PROTOBUF_C_TYPE_DOUBLE:
        return json_real(*(const double *)at);
    case PROTOBUF_C_TYPE_BOOL:
        return json_boolean(*(const protobuf_c_boolean *)at);
    case PROTOBUF_C_TYPE_ENUM:
        return enum_json(field->descriptor, *(const int *)at);
    case PROTOBUF_C_TYPE_STRING:
        return text_json(*(const char *const *)at);
    case PROTOBUF_C_TYPE_BYTES:
        return bytes_json(at);
    case PROTOBUF_C_TYPE_MESSAGE:
    default:
        return message_json(*(const ProtobufCMessage *const *)at);
    }
}

static size_t value_bytes(ProtobufCType type)
{
    switch (type) {
    case PROTOBUF_C_TYPE_INT64:
    case PROTOBUF_C_TYPE_SINT64:
    case PROTOBUF_C_TYPE_SFIXED64:
    case PROTOBUF_C_TYPE_UINT64:
    case PROTOBUF_C_TYPE_FIXED64:
    case PROTOBUF_C_TYPE_DOUBLE:
        return sizeof(uint64_t);
    case PROTOBUF_C_TYPE_BOOL:
        return sizeof(protobuf_c_boolean);
    case PROTOBUF_C_TYPE_STRING:
    case PROTOBUF_C_TYPE_MESSAGE:
        return sizeof(void *);
    case PROTOBUF_C_TYPE_BYTES:
        return sizeof(ProtobufCBinaryData);
    case PROTOBUF_C_TYPE_INT32:
    case PROTOBUF_C_TYPE_SINT32:
    case PROTOBUF_C_TYPE_SFIXED32:
    case PROTOBUF_C_TYPE_UINT32:
    case PROTOBUF_C_TYPE_FIXED32:
    case PROTOBUF_C_TYPE_FLOAT:
    case PROTOBUF_C_TYPE_ENUM:
    default:
        return sizeof(uint32_t);
    }
}

static json_t *list_json(const ProtobufCFieldDescriptor *field, const char *list, size_t count)
{
    json_t *array = json_array();

    for (size_t i = 0; i < count; i++) {
        (void)json_array_append_new(array, value_json(field, list + i * value_bytes(field->type)));
    }
    return array;
}

/* Return true if a singular field is set. protobuf-c uses a non-NULL pointer, the oneof case, or a
 * has_ flag. */
static bool is_set(const ProtobufCMessage *message, const ProtobufCFieldDescriptor *field)
{
    const char *base = (const char *)message;
    const void *quantifier = base + field->quantifier_offset;

    if ((field->flags & PROTOBUF_C_FIELD_FLAG_ONEOF) != 0) {
        return *(const uint32_t *)quantifier == field->id;
    }
    if (field->type == PROTOBUF_C_TYPE_STRING || field->type == PROTOBUF_C_TYPE_MESSAGE) {
        const void *value = *(const void *const *)(const void *)(base + field->offset);

        return value != NULL && value != field->default_value;
    }
    return field->label == PROTOBUF_C_LABEL_REQUIRED || *(const protobuf_c_boolean *)quantifier;
}

/* Mask secret values of mount options and properties. Keys that contain '/' are paths. */
static void mask_secret(json_t *object)
{
    const char *key = json_string_value(json_object_get(object, "key"));

    if (key != NULL && strchr(key, '/') == NULL && json_object_get(object, "value") != NULL &&
        conf_is_secret(key, json_string_value(json_object_get(object, "value")))) {
        (void)json_object_set_new(object, "value", json_string("******"));
    }
}

json_t *message_json(const ProtobufCMessage *message)
{
    json_t *object = json_object();

    for (unsigned i = 0; i < message->descriptor->n_fields; i++) {
        const ProtobufCFieldDescriptor *field = &message->descriptor->fields[i];
        const void *at = (const char *)message + field->offset;

        if (field->label == PROTOBUF_C_LABEL_REPEATED) {
            size_t count =
                *(const size_t *)(const void *)((const char *)message + field->quantifier_offset);

            if (count > 0) {
                (void)json_object_set_new(object, field->name,
                                          list_json(field, *(const char *const *)at, count));
            }
        } else if (is_set(message, field)) {
            (void)json_object_set_new(object, field->name, value_json(field, at));
        }
    }
    mask_secret(object);
    return object;
}
