/* Protobuf messages as JSON: exactly the fields that are set appear, in readable form. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <cmocka.h>

#include <stdlib.h>

#include "alluxd/journal.pb-c.h"
#include "master/journal/message_json.h"

static void assert_json(const ProtobufCMessage *message, const char *expected)
{
    json_t *json = message_json(message);
    char *text = json_dumps(json, JSON_COMPACT | JSON_PRESERVE_ORDER);

    assert_string_equal(text, expected);
    free(text);
    json_decref(json);
}

static void unset_fields_are_omitted(void **state)
{
    Alluxd__Journal__Command command = ALLUXD__JOURNAL__COMMAND__INIT;
    Alluxd__Journal__OptionalAttrs opt_attrs = ALLUXD__JOURNAL__OPTIONAL_ATTRS__INIT;

    (void)state;
    assert_json(&command.base, "{}");
    assert_json(&opt_attrs.base, "{}"); /* has fields with defaults */
}

static void every_kind_of_field_is_shown(void **state)
{
    Alluxd__Journal__Xattr plain = ALLUXD__JOURNAL__XATTR__INIT;
    Alluxd__Journal__Xattr raw = ALLUXD__JOURNAL__XATTR__INIT, *xattrs[] = {&plain, &raw};
    Alluxd__Journal__SetAttributes set = ALLUXD__JOURNAL__SET_ATTRIBUTES__INIT;
    Alluxd__Journal__Command command = ALLUXD__JOURNAL__COMMAND__INIT;
    uint64_t ids[] = {1, UINT64_MAX};

    (void)state;
    command.has_wall_ms = command.has_operation_high = 1;
    command.wall_ms = -5;
    command.operation_high = 0xab;
    command.change_case = ALLUXD__JOURNAL__COMMAND__CHANGE_SET_ATTRIBUTES;
    command.set_attributes = &set;
    set.n_ids = 2;
    set.ids = ids;
    set.owner = (char *)(uintptr_t) "\xff";
    set.has_pinned = set.has_persistence = 1;
    set.persistence = ALLUXD__JOURNAL__PERSISTENCE__PERSISTED;
    set.n_set_xattrs = 2;
    set.set_xattrs = xattrs;
    plain.name = raw.name = (char *)(uintptr_t) "n";
    plain.has_value = raw.has_value = 1;
    plain.value = (ProtobufCBinaryData){.len = 2, .data = (uint8_t *)(uintptr_t) "ab"};
    raw.value = (ProtobufCBinaryData){.len = 2, .data = (uint8_t *)(uintptr_t) "\x01\xfe"};
    assert_json(
        &command.base,
        "{\"wall_ms\":-5,\"operation_high\":\"0x00000000000000ab\",\"set_attributes\":{"
        "\"ids\":[1,\"0xffffffffffffffff\"],\"owner\":\"0xff\",\"pinned\":false,"
        "\"set_xattrs\":[{\"name\":\"n\",\"value\":\"ab\"},{\"name\":\"n\",\"value\":\"0x01fe\"}],"
        "\"persistence\":\"PERSISTED\"}}");
}

static void secrets_are_not_shown(void **state)
{
    Alluxd__Journal__MountOption option = ALLUXD__JOURNAL__MOUNT_OPTION__INIT;

    (void)state;
    option.value = (char *)(uintptr_t) "v";
    option.key = (char *)(uintptr_t) "s3a.secretKey";
    assert_json(&option.base, "{\"key\":\"s3a.secretKey\",\"value\":\"******\"}");
    option.key = (char *)(uintptr_t) "alluxio.underfs.s3.region";
    assert_json(&option.base, "{\"key\":\"alluxio.underfs.s3.region\",\"value\":\"v\"}");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(unset_fields_are_omitted),
        cmocka_unit_test(every_kind_of_field_is_shown),
        cmocka_unit_test(secrets_are_not_shown),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
