/* A listing as text or JSON, on standard output. Call trash_removals_sum first. One thread. */
#ifndef CAIRN_TOOLS_TRASH_SHOW_H
#define CAIRN_TOOLS_TRASH_SHOW_H

#include "tools/trash/removals.h"

enum { REMOVER_TEXT_SIZE = 200 };

/* The item's path as a word for a command. Replaces `out`, which holds the result. */
const char *trash_word(struct trash_listing *l, const struct trash_item *item, struct bytes *out);
/* "by ann with rm on build-1, 2m05s ago". It may have control characters. */
const char *trash_remover_text(const struct trash_removal *r, char ret_text[REMOVER_TEXT_SIZE]);

/* What is chosen, oldest first. */
void trash_show_names(struct trash_listing *l);
void trash_show_removals(struct trash_listing *l);
void trash_show_json(struct trash_listing *l);

#endif
