/* Convert any protobuf message to JSON using its descriptor, for people and scripts. Field names
 * are as in the .proto file, and unset fields are omitted. Enums appear by name. Bytes appear as
 * text if they are plain ASCII, else as hexadecimal after "0x". fixed64 numbers are ids and also
 * appear in hexadecimal. The value of a key that names a secret is "******". */
#ifndef ALX_MASTER_MESSAGE_JSON_H
#define ALX_MASTER_MESSAGE_JSON_H

#include <jansson.h>
#include <protobuf-c/protobuf-c.h>

/* NULL: out of memory. */
json_t *message_json(const ProtobufCMessage *message);

#endif
