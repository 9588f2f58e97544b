"""What programs do meanwhile. Each workload is a process with a model: all that a name or a sector may hold.

A change is added to the model before its first call. When its fsync returns, it is all that is left.
A step reads what it is about to destroy. What a failed step leaves stays in the model."""
from .files import QUOTA, Clones, Files, Limited, Snapshots
from .in_place import Appends, Image, Sparse
from .programs import SYNC_QUOTA, Bank, Counter, Sync, Trees

# The class, its directory, and the number of its client if it keeps to one.
WORKLOADS = [
    (Files, 'a'),
    (Files, 'b'),
    (Limited, 'quota'),
    (Trees, 'trees'),
    (Image, 'image'),
    (Sparse, 'sparse', 0),
    (Appends, 'log', 0),
    (Appends, 'log', 1),
    (Bank, 'bank', 0),
    (Bank, 'bank', 1),
    (Counter, 'counter', 0),
    (Counter, 'counter', 1),
    (Sync, 'synced'),
    (Clones, 'clones'),
    (Snapshots, 'snapshots'),
]
DIRECTORIES = sorted({row[1] for row in WORKLOADS})
