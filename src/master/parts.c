#include "master/parts.h"

Alluxd__Journal__SetKeys *one_key_init(struct one_key *change, const char *space, const char *key,
                                       const char *value)
{
    *change = (struct one_key){ALLUXD__JOURNAL__SET_KEYS__INIT, ALLUXD__JOURNAL__KEY_VALUE__INIT,
                               &change->key};
    change->key.space = (char *)space; /* protobuf-c has no const fields */
    change->key.key = (char *)key;
    change->key.value = (char *)value;
    change->set.has_clear_space = change->set.clear_space = key == NULL;
    change->set.n_keys = 1;
    change->set.keys = &change->keys;
    return &change->set;
}

enum alx_code master_set_key(struct master *master, const char *space, const char *key,
                             const char *value, struct alx_error *err)
{
    Alluxd__Journal__Command command =
        journal_command(master->clock, ALLUXD__JOURNAL__COMMAND__CHANGE_SET_KEYS);
    struct one_key change;

    command.set_keys = one_key_init(&change, space, key, value);
    return journal_change(master->journal, &command, NULL, err);
}

enum alx_code master_set_attributes(struct master *master, Alluxd__Journal__SetAttributes *set,
                                    struct alx_error *err)
{
    Alluxd__Journal__Command command =
        journal_command(master->clock, ALLUXD__JOURNAL__COMMAND__CHANGE_SET_ATTRIBUTES);

    command.set_attributes = set;
    return journal_change(master->journal, &command, NULL, err);
}
