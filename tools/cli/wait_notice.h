/* A sign of life while a command waits for a cluster that does not answer. One thread. */
#ifndef CAIRN_TOOLS_CLI_WAIT_NOTICE_H
#define CAIRN_TOOLS_CLI_WAIT_NOTICE_H

/* When 2 s have gone by until wait_notice_end, a line on standard error says what is being waited
 * for. It is said once in the life of a process. Uses SIGALRM. Not nested. */
void wait_notice_begin(void);
void wait_notice_end(void);

#endif
