/* Finds the closest match for a mistyped name ("did you mean"). */
#ifndef ALX_BASE_NEAREST_H
#define ALX_BASE_NEAREST_H

#define NEAREST_BYTES_MAX 255u /* longer names never match */

struct nearest {
    /* NULL if every candidate differs in more than one letter and by more than a fifth */
    const char *found;
    /* Private to nearest.c. */
    const char *wanted;
    unsigned distance;
};

/* @wanted and the names are borrowed for as long as @nearest is used. */
void nearest_begin(struct nearest *nearest, const char *wanted);
void nearest_try(struct nearest *nearest, const char *name);

#endif
