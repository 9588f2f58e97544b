/* Conflicts and changes in a row of locks. */
#include "common/wire/lock_row.h"

#include "common/base/err.h"

#include "common/base/banned.h"

bool lock_is_sane(const struct rec_lock *lock)
{
    return (lock->kind == LOCK_FLOCK || lock->kind == LOCK_FCNTL) && lock->type <= LOCK_EXCLUSIVE &&
           lock->first <= lock->last && lock->last <= LOCK_END;
}

static bool is_same_owner(const struct rec_lock *a, const struct rec_lock *b)
{
    return a->kind == b->kind && a->owner == b->owner;
}

bool lock_conflicts(const struct rec_lock *wanted, const struct rec_lock *held,
                    bool is_same_session)
{
    if (wanted->type == LOCK_NONE || held->type == LOCK_NONE)
        return false;
    if (held->kind == LOCK_DELEGATED)
        return true;
    return wanted->kind == held->kind && wanted->first <= held->last &&
           held->first <= wanted->last &&
           (wanted->type == LOCK_EXCLUSIVE || held->type == LOCK_EXCLUSIVE) &&
           !(is_same_session && is_same_owner(wanted, held));
}

bool lock_row_is_sane(struct slice row)
{
    struct rec_lock l;
    while (row.size > 0)
        if (!rec_lock_next(&row, &l) || !lock_is_sane(&l) || l.type == LOCK_NONE)
            return false;
    return true;
}

unsigned lock_row_count(struct slice row)
{
    unsigned count = 0;
    for (struct rec_lock l; rec_lock_next(&row, &l);)
        count++;
    return count;
}

bool lock_row_find(struct slice row, const struct rec_lock *wanted, bool is_same_session,
                   struct rec_lock *ret_lock)
{
    bool is_found = false;
    for (struct rec_lock l; rec_lock_next(&row, &l);)
        if (lock_conflicts(wanted, &l, is_same_session) &&
            (!is_found || l.first < ret_lock->first)) {
            *ret_lock = l;
            is_found = true;
        }
    return is_found;
}

static void put_part(struct bytes *row, struct rec_lock l, uint64_t first, uint64_t last)
{
    l.first = first;
    l.last = last;
    put_rec_lock(row, &l);
}

/* Each lock of the row is merged into the new lock (same owner and type, and touching), kept
 * (another owner, or no overlap), or cut. For example, unlocking 10-19 within an own lock of
 * 0-29 leaves 0-9 and 20-29. Ranges include `last`. */
int lock_row_replace(struct slice row, const struct rec_lock *taken, struct bytes *out)
{
    struct rec_lock l, whole = *taken;
    while (rec_lock_next(&row, &l)) {
        bool is_apart = l.last < taken->first || taken->last < l.first;
        bool touches = l.last + 1 >= taken->first && taken->last + 1 >= l.first;
        if (is_same_owner(&l, taken) && l.type == taken->type && touches) {
            whole.first = l.first < whole.first ? l.first : whole.first;
            whole.last = l.last > whole.last ? l.last : whole.last;
        } else if (is_apart || !is_same_owner(&l, taken)) {
            put_rec_lock(out, &l);
        } else {
            if (l.first < taken->first)
                put_part(out, l, l.first, taken->first - 1);
            if (l.last > taken->last)
                put_part(out, l, taken->last + 1, l.last);
        }
    }
    if (whole.type != LOCK_NONE)
        put_rec_lock(out, &whole);
    return lock_row_count(bytes_slice(out)) > LOCK_ROW_MAX ? -ERR_NO_LOCKS : 0;
}
