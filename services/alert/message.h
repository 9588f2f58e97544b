/* The words of an alert. No I/O. Any thread. */
#ifndef CAIRN_SERVICES_ALERT_MESSAGE_H
#define CAIRN_SERVICES_ALERT_MESSAGE_H

#include "common/base/checksum.h"
#include "services/alert/problems.h"

enum { SUBJECT_SIZE = 160 };

struct message {
    enum health health;
    bool is_test;
    char cluster[UUID_TEXT_SIZE];
    char subject[SUBJECT_SIZE]; /* printable ASCII */
    char *text;                 /* lines without control characters */
};

/* Tells the problems that are listed, and those that have ended since the last alert. The caller
 * releases the result. */
struct message message_make(const struct problems *p, const struct uuid *cluster, bool is_test);
void message_release(struct message *m);

#endif
