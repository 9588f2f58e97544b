/* Points in time, as people read and type them. Any thread.
 *
 * A time for people is local and shows its offset from UTC, so that the output of two commands can
 * be compared. A time in JSON is in UTC. date_parse accepts both. */
#ifndef CAIRN_ADMIN_TEXT_DATE_H
#define CAIRN_ADMIN_TEXT_DATE_H

#include "admin/text/text.h"
#include "common/base/err.h"

enum { DATE_WIDTH = 25 }; /* of date_text, for the head of a column */

/* "2027-01-05 21:52:03+09:00", as `date --rfc-3339=seconds` prints it. */
const char *date_text(int64_t time_ns, char ret_text[TEXT_SIZE]);
/* "21:52:03.250+09:00", for events that are shown as they happen. */
const char *date_clock_text(int64_t time_ns, char ret_text[TEXT_SIZE]);
/* "2027-01-05T12:52:03Z" */
const char *date_utc_text(int64_t time_ns, char ret_text[TEXT_SIZE]);

/* Parses the value of an option such as --since, which is one of these:
 *   an age         "90m", "7d ago"; an age that reaches back before 1970 gives 0
 *   a day          "2027-01-05", "today", "yesterday"; each means the start of that day
 *   a time of day  "14:00", "14:00:30.25"; today, unless a day and a space or 'T' precede it
 *   "now"
 * A time is local, unless "Z", "UTC", "+09:00" or "+0900" follows. -ERR_CONFIG with a text. */
int date_parse(const char *text, int64_t now_ns, int64_t *ret_ns, struct err_text *why);

#endif
