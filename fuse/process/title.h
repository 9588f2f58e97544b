/* The command line that `ps` shows for the mount's helper processes. One thread only. */
#ifndef CAIRN_FUSE_PROCESS_TITLE_H
#define CAIRN_FUSE_PROCESS_TITLE_H

/* Takes the arguments of main. Without it, the other functions do nothing. */
void title_init(int argc, char **argv);
/* Overwrites the arguments with "name path", as far as that fits. */
void title_set(const char *name, const char *path);
/* Puts the arguments back. */
void title_restore(void);

#endif
