/* The end of a copy that a signal has interrupted. */
#ifndef CAIRN_TOOLS_COPY_INTERRUPT_H
#define CAIRN_TOOLS_COPY_INTERRUPT_H

/* Ends the process by the signal that ended run_copy, if one did, so that a script ends, too. */
void run_end_by_signal(void);

#endif
