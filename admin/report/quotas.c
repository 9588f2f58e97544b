/* The list of all quotas. */
#include "admin/report/quotas.h"

#include "common/base/banned.h"

/* The source of a mirror may be hostile. No cluster has more quotas than PAGES_MAX. */
enum { ROWS_BYTES_MAX = 1 << 28, PAGES_MAX = 16384 };

int quotas_fetch(struct blocking_client *b, struct bytes *rows, struct err_text *why)
{
    struct bytes out = {0};
    struct msg_quota_list_r page = {.end = 0};
    struct rec_quota_info q;
    uint64_t after = 0;
    int status = 0;
    for (unsigned pages = 0; status == 0 && !page.end; pages++) {
        status = admin_ask(b, MESSAGE(quota_list, .after = after), MSG_quota_list_r, &out, why);
        if (status == 0)
            status = decode_quota_list_r(bytes_slice(&out), &page);
        uint64_t asked_after = after;
        for (; status == 0 && rec_quota_info_next(&page.quotas.raw, &q); after = q.dir)
            put_rec_quota_info(rows, &q);
        /* A hostile source could otherwise send empty pages for ever. */
        if (status == 0 && !page.end && after <= asked_after)
            status = err_set(ERR_PROTOCOL, why, "a page of the list of quotas does not advance");
        if (status == 0 && (rows->size > ROWS_BYTES_MAX || pages > PAGES_MAX))
            status = err_set(ERR_RANGE, why, "the list of quotas is too long");
    }
    bytes_release(&out);
    return status;
}

static json_t *json_of_limit(uint64_t limit)
{
    return limit ? json_of_number(limit) : json_null();
}

static json_t *quota_json(const struct rec_quota_info *q)
{
    return json_pack("{s:o s:o s:o s:o s:o s:o s:o}", "path", json_of_slice(q->path), "inode",
                     json_of_number(q->dir), "bytes", json_of_number(q->bytes), "bytes_max",
                     json_of_limit(q->bytes_max), "files", json_of_number(q->files), "files_max",
                     json_of_limit(q->files_max), "mail",
                     q->mail.size ? json_of_slice(q->mail) : json_null());
}

json_t *quotas_json(struct slice rows)
{
    struct rec_quota_info q;
    json_t *list = json_array();
    while (rec_quota_info_next(&rows, &q))
        (void)json_array_append_new(list, quota_json(&q));
    return list;
}
