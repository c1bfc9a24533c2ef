/* Switch the master's behaviour by role. The leader serves all RPCs. A standby accepts worker
 * reports, so that it knows every block when elected, and rejects other callers with the leader's
 * address. Leader-only background work (persisting, TTL, lost files) checks journal_phase() each
 * time. Thread: its own; the journal's thread calls leadership_phase_changed(). */
#ifndef ALX_MASTER_LEADERSHIP_H
#define ALX_MASTER_LEADERSHIP_H

#include "common/base/status.h"
#include "master/journal/journal.h"

struct master;
struct leadership;

/* Start serving as the leader or a standby. The journal must be loaded, and persist and upkeep must
 * exist. */
ALX_MUST_USE enum alx_code leadership_start(struct master *master, struct leadership **out,
                                            struct alx_error *err);
/* Transfer leadership if there is a successor, so that a restart goes unnoticed. Call before the
 * RPC server stops. NULL is a no-op. */
void leadership_stop(struct leadership *leadership);
/* Call after closing the journal. NULL is a no-op. */
void leadership_free(struct leadership *leadership);

/* Get the reason why this master is the leader but does not serve, or "". @leadership is NULL
 * before the start. */
void leadership_trouble(struct leadership *leadership, char *out, size_t out_bytes);
/* Handle a change of the journal's phase. @leadership is NULL before the start. */
void leadership_phase_changed(struct leadership *leadership, enum journal_phase phase);

#endif
