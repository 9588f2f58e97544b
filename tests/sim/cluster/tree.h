/* A tree of names in cairn:/d, which a drill changes through the first mount. Each change succeeds
 * exactly once, so a repeated or a lost one shows in its reply or in the tree (R22). The mount must
 * neither cache nor write behind. Each function fails the seed, or returns. */
#ifndef CAIRN_TESTS_SIM_CLUSTER_TREE_H
#define CAIRN_TESTS_SIM_CLUSTER_TREE_H

/* Makes, renames or removes a file, a directory or a symbolic link. Returns the status. A change
 * that fails does not count. */
int tree_change(void);
/* Makes so many links of almost 4 KiB each. */
void tree_add_links(unsigned count);
/* The number of changes so far. */
unsigned tree_age(void);
/* Reads the whole tree. Returns the highest age at which it had these names and link targets. */
unsigned tree_read_age(void);

#endif
