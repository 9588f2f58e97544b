/* Sectors of an LMDB file that silently read as zeros. */
#ifndef CAIRN_TESTS_FS_SPOIL_H
#define CAIRN_TESTS_FS_SPOIL_H

#include "metaserver/fs/db/rows.h"

/* Zeroes one 512-byte sector, 1 to 7, of each page that holds rows of this table and no other.
 * Returns how many pages there are. */
unsigned spoil_table(const char *file, enum table table, unsigned sector);
/* The same for the page with this number alone, whatever it holds. */
void spoil_page(const char *file, unsigned page, unsigned sector);
/* Whether it holds rows; -1 behind the last page. */
int spoil_is_leaf(const char *file, unsigned page);

#endif
