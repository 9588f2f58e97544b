/* A sign of life while a command waits for a cluster that does not answer. One thread. */
#ifndef CAIRN_ADMIN_TEXT_WAIT_NOTICE_H
#define CAIRN_ADMIN_TEXT_WAIT_NOTICE_H

/* If wait_notice_end does not follow within 2 s, prints a notice to standard error, at most once
 * per process. Uses SIGALRM. Calls must not be nested. */
void wait_notice_begin(void);
void wait_notice_end(void);

#endif
