/* The marks of the snapshots that keys with CLIENT_VOLUMES take (docs/internals/csi.md). */
#ifndef CAIRN_WIRE_VOLUMES_H
#define CAIRN_WIRE_VOLUMES_H

enum { SNAPSHOT_VOLUME = 6 };         /* their token; no other snapshot has it */
#define VOLUME_SNAPSHOT_PREFIX "csi-" /* of their names */

#endif
