# One fragment per room; a room's library links only what stands above it in this list.
ACLOCAL_AMFLAGS = -I m4
AM_CPPFLAGS = -I$(top_srcdir) -D_FILE_OFFSET_BITS=64 $(CAIRN_CPPFLAGS)
AM_CFLAGS = $(CAIRN_CFLAGS) $(CAIRN_SANITIZE)
AM_LDFLAGS = $(CAIRN_LDFLAGS) $(CAIRN_SANITIZE)
noinst_LIBRARIES =
bin_PROGRAMS =
sbin_PROGRAMS =
check_PROGRAMS =
noinst_PROGRAMS =
BENCHMARKS =
FUZZERS =
EXTRA_PROGRAMS = $(BENCHMARKS) $(FUZZERS)
CLEANFILES = $(EXTRA_PROGRAMS)

# Link sets, lowest last. A room that reaches up does not link.
BASE_LIBS = common/base/libbase.a $(INIH_LIBS) $(ISAL_LIBS) $(CRYPTO_LIBS) $(ZLIB_LIBS) -lpthread
WIRE_LIBS = common/wire/libwire.a $(BASE_LIBS)
RING_LIBS = common/ring/libring.a $(WIRE_LIBS)
NET_LIBS = common/net/libnet.a $(WIRE_LIBS) $(EVENT_LIBS)
CLIENT_LIBS = client/libclient.a common/net/libnet.a common/ring/libring.a $(WIRE_LIBS) $(EVENT_LIBS)
RAFT_LIBS = metaserver/raft/libraft.a $(WIRE_LIBS)
FS_LIBS = metaserver/fs/libfs.a common/ring/libring.a $(WIRE_LIBS) $(LMDB_LIBS)
CLUSTER_LIBS = metaserver/cluster/libcluster.a $(FS_LIBS)
STORE_LIBS = chunkserver/store/libstore.a $(LMDB_LIBS) $(BASE_LIBS)
CHAIN_LIBS = chunkserver/chain/libchain.a $(RING_LIBS)
TEST_LIBS = tests/lib/libtest.a $(CUNIT_LIBS)

include common/base/local.mk
include common/wire/local.mk
include common/ring/local.mk
include common/net/local.mk
include client/local.mk
include metaserver/raft/local.mk
include metaserver/fs/local.mk
include metaserver/cluster/local.mk
include metaserver/leases/local.mk
include metaserver/store/local.mk
include metaserver/driver/local.mk
include metaserver/node/local.mk
include metaserver/sessions/local.mk
include metaserver/targets/local.mk
include metaserver/mover/local.mk
include metaserver/jobs/local.mk
include metaserver/background/local.mk
include metaserver/chunkservers/local.mk
include metaserver/migrate/local.mk
include metaserver/backup/local.mk
include metaserver/access/local.mk
include metaserver/members/local.mk
include metaserver/status/local.mk
include metaserver/local.mk
include chunkserver/store/local.mk
include chunkserver/chain/local.mk
include chunkserver/code/local.mk
include chunkserver/target/local.mk
include chunkserver/local.mk
include fuse/local.mk
include admin/local.mk
include transfer/local.mk
include services/local.mk
include services/csi/local.mk
include tools/local.mk
include tools/offline/local.mk
include docs/local.mk
include packaging/local.mk
include tests/lib/local.mk
include tests/world/local.mk
include tests/history/local.mk
include tests/sim/local.mk
include tests/sim/cluster/local.mk
include tests/sim/mirror/local.mk
include tests/integration/local.mk
include tests/fuzz/local.mk
include tests/bench/local.mk
include tests/unit/common/base/local.mk
include tests/unit/common/wire/local.mk
include tests/unit/common/ring/local.mk
include tests/unit/common/net/local.mk
include tests/unit/client/local.mk
include tests/unit/metaserver/raft/local.mk
include tests/unit/metaserver/fs/local.mk
include tests/unit/metaserver/cluster/local.mk
include tests/unit/metaserver/leases/local.mk
include tests/unit/metaserver/local.mk
include tests/unit/chunkserver/store/local.mk
include tests/unit/chunkserver/chain/local.mk
include tests/unit/chunkserver/code/local.mk
include tests/unit/chunkserver/local.mk
include tests/unit/fuse/local.mk
include tests/unit/tools/local.mk
include tests/unit/history/local.mk
include tests/unit/world/local.mk

# Everything the tests run, without running it.
# After all, in a make of its own: "make -j all check-programs" would compile shared objects twice.
check-programs: all
	@$(MAKE) $(AM_MAKEFLAGS) $(check_PROGRAMS)
.PHONY: check-programs

# The benchmarks and the fuzzers, too. Without libFuzzer a fuzzer has no main, so it gets one that is only good for the linker.
other-programs: check-programs
	@$(MAKE) $(AM_MAKEFLAGS) $(BENCHMARKS)
	@$(MAKE) $(AM_MAKEFLAGS) LDFLAGS='$(LDFLAGS) -Wl,--defsym=main=LLVMFuzzerInitialize' $(FUZZERS)
.PHONY: other-programs

# The unit tests and a few seeds of each simulator, on this build. ./check.sh runs more.
CLEANFILES += check.log check-record.json quick-times.txt
check-local: $(check_PROGRAMS)
	CAIRN_BUILD=$(abs_builddir) $(srcdir)/check.sh unit sim
