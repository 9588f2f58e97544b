/* A file that is truncated to zero and written again is synced when it is closed (D60). The
 * truncate is durable at once, so a power cut would otherwise take both the old and the new
 * contents. Programs rely on ext4's auto_da_alloc for this, and call no fsync. */
#include "client/core/clock.h"
#include "client/file/data.h"

#include "common/base/banned.h"

/* Call it before each write or resize. A rewrite begins if the file has no chunks, and has been
 * truncated. Each truncate raises the chunk generation, which begins at 1 unless the metadata was
 * restored (`created_generation`). So the file itself shows the truncate, also one by name, by an
 * earlier open or by another mount. */
void rewrite_note(struct client_file *f)
{
    uint32_t generation = f->attr.chunk_generation;
    if (file_map(f)->count == 0 && generation > 1 && generation != f->created_generation)
        f->is_rewritten = true;
}

/* True if a close must sync the file. Each close counts, because the kernel does not say which one
 * is the last. */
bool rewrite_needs_sync(const struct client_file *f)
{
    return f->is_rewritten && f->attr.nlink > 0 && file_size(f) > 0 &&
           (f->dirty || unsynced_has(f->c, f->inode));
}

/* A handle was released. The rewrite ends with the last writer, and with one more sync, because a
 * mapping may have written after the last close. */
void rewrite_release(struct client_file *f)
{
    if (!f->is_rewritten || file_has_writer(f))
        return;
    bool syncs = rewrite_needs_sync(f) && !f->c->closing;
    f->is_rewritten = false;
    if (syncs)
        file_data_flush(f, FLUSH_FSYNC, client_deadline(f->c), flush_nobody_waits, NULL);
}
