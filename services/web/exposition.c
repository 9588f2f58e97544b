/* The text format of Prometheus. */
#include "services/web/exposition.h"

#include <stdio.h>
#include <string.h>

#include "common/wire/load.h"
#include "admin/text/json.h"

#include "common/base/banned.h"

static void put(struct bytes *out, const char *text)
{
    bytes_append(out, text, strlen(text));
}

void expose_family(struct exposition *e, const char *name, const char *type, const char *help)
{
    const char *const parts[] = {
        "# HELP cairn_", name, " ", help, "\n# TYPE cairn_", name, " ", type, "\n"};
    for (size_t i = 0; i < sizeof parts / sizeof parts[0]; i++)
        put(e->out, parts[i]);
    e->family = name;
}

static void sample(struct exposition *e, const char *suffix, const struct bytes *labels,
                   double value)
{
    char number[40];
    put(e->out, "cairn_");
    put(e->out, e->family);
    put(e->out, suffix);
    if (labels && labels->size > 0) {
        put(e->out, "{");
        bytes_append(e->out, labels->data, labels->size);
        put(e->out, "}");
    }
    /* Whole numbers keep all their digits; others come from milliseconds or microseconds. */
    bool is_whole = value >= 0 && value < 0x1p63 && value - (double)(uint64_t)value <= 0;
    (void)snprintf(number, sizeof number, is_whole ? " %.0f\n" : " %.15g\n", value);
    put(e->out, number);
}

void expose(struct exposition *e, const struct bytes *labels, double value)
{
    sample(e, "", labels, value);
}

void expose_latency(struct exposition *e, const struct bytes *labels, const struct wire_latency *l)
{
    struct bytes with_limit = {0};
    uint64_t count = 0;
    if (labels) {
        bytes_append(&with_limit, labels->data, labels->size);
        put(&with_limit, ",");
    }
    size_t common_size = with_limit.size;
    for (unsigned i = 0; i < LATENCY_BUCKETS; i++) {
        char limit[40] = "le=\"+Inf\"";
        if (i + 1 < LATENCY_BUCKETS)
            (void)snprintf(limit, sizeof limit, "le=\"%g\"", (double)latency_limit_us(i) / 1e6);
        with_limit.size = common_size;
        put(&with_limit, limit);
        count += l->counts[i];
        sample(e, "_bucket", &with_limit, (double)count);
    }
    sample(e, "_sum", labels, (double)l->sum_us / 1e6);
    sample(e, "_count", labels, (double)count);
    bytes_release(&with_limit);
}

void label_add(struct bytes *labels, const char *name, struct slice value)
{
    json_t *text = json_of_slice(value);
    put(labels, labels->size > 0 ? "," : "");
    put(labels, name);
    put(labels, "=\"");
    for (const char *at = json_string_value(text); *at; at++) {
        if (*at == '\\' || *at == '"' || *at == '\n')
            put(labels, "\\");
        bytes_append(labels, *at == '\n' ? "n" : at, 1);
    }
    put(labels, "\"");
    json_decref(text);
}
