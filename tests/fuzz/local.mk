# tests/fuzz: only tests/fuzz/run builds these to be run, with clang. A target that needs little of a room names its files, to save compile time.
FUZZ_SHARED = %D%/fuzz.c %D%/fuzz.h
FUZZ_LOG_FORMAT = metaserver/store/log_format.c
FUZZ_LOG_FILES = metaserver/store/log_files.c

FUZZERS += %D%/fuzz_message
%C%_fuzz_message_SOURCES = %D%/fuzz_message.c $(FUZZ_SHARED)
%C%_fuzz_message_LDADD = $(WIRE_LIBS)

FUZZERS += %D%/fuzz_frame
%C%_fuzz_frame_SOURCES = %D%/fuzz_frame.c $(FUZZ_SHARED)
%C%_fuzz_frame_LDADD = $(WIRE_LIBS)

FUZZERS += %D%/fuzz_shard_table
%C%_fuzz_shard_table_SOURCES = %D%/fuzz_shard_table.c $(FUZZ_SHARED)
%C%_fuzz_shard_table_LDADD = $(RING_LIBS)

FUZZERS += %D%/fuzz_log
%C%_fuzz_log_SOURCES = %D%/fuzz_log.c $(FUZZ_SHARED) metaserver/store/log_recover.c $(FUZZ_LOG_FORMAT)
%C%_fuzz_log_LDADD = $(WIRE_LIBS)

FUZZERS += %D%/fuzz_vote
%C%_fuzz_vote_SOURCES = %D%/fuzz_vote.c $(FUZZ_SHARED) metaserver/store/log_vote.c $(FUZZ_LOG_FORMAT)
%C%_fuzz_vote_LDADD = $(WIRE_LIBS)

FUZZERS += %D%/fuzz_member
%C%_fuzz_member_SOURCES = %D%/fuzz_member.c $(FUZZ_SHARED) metaserver/store/member_file.c metaserver/raft/config.c $(FUZZ_LOG_FILES)
%C%_fuzz_member_LDADD = $(WIRE_LIBS)

FUZZERS += %D%/fuzz_checkpoint
%C%_fuzz_checkpoint_SOURCES = %D%/fuzz_checkpoint.c $(FUZZ_SHARED) metaserver/store/checkpoint_store.c metaserver/store/checkpoint_format.c $(FUZZ_LOG_FILES)
%C%_fuzz_checkpoint_LDADD = $(WIRE_LIBS)

FUZZERS += %D%/fuzz_snapshot
%C%_fuzz_snapshot_SOURCES = %D%/fuzz_snapshot.c $(FUZZ_SHARED)
%C%_fuzz_snapshot_LDADD = $(FS_LIBS)

FUZZERS += %D%/fuzz_rows
%C%_fuzz_rows_SOURCES = %D%/fuzz_rows.c $(FUZZ_SHARED) tests/unit/metaserver/fs/fixture.c
%C%_fuzz_rows_LDADD = $(FS_LIBS) $(CUNIT_LIBS)

FUZZERS += %D%/fuzz_chunk_header
%C%_fuzz_chunk_header_SOURCES = %D%/fuzz_chunk_header.c $(FUZZ_SHARED) chunkserver/store/store_header.c
%C%_fuzz_chunk_header_LDADD = $(BASE_LIBS)

FUZZERS += %D%/fuzz_chunk_record
%C%_fuzz_chunk_record_SOURCES = %D%/fuzz_chunk_record.c $(FUZZ_SHARED) chunkserver/store/store_record.c
%C%_fuzz_chunk_record_LDADD = $(BASE_LIBS)

FUZZERS += %D%/fuzz_join_line
%C%_fuzz_join_line_SOURCES = %D%/fuzz_join_line.c $(FUZZ_SHARED) tools/host/join_line.c admin/text/date.c admin/text/text.c common/net/key.c
%C%_fuzz_join_line_LDADD = $(BASE_LIBS)

FUZZERS += %D%/fuzz_conf
%C%_fuzz_conf_SOURCES = %D%/fuzz_conf.c $(FUZZ_SHARED)
%C%_fuzz_conf_LDADD = $(BASE_LIBS)

FUZZERS += %D%/fuzz_mount_options
%C%_fuzz_mount_options_SOURCES = %D%/fuzz_mount_options.c $(FUZZ_SHARED) fuse/process/options.c fuse/process/unmount.c
%C%_fuzz_mount_options_LDADD = $(CLIENT_LIBS)

if HAVE_CSI
FUZZERS += %D%/fuzz_grpc
%C%_fuzz_grpc_SOURCES = %D%/fuzz_grpc.c $(FUZZ_SHARED) services/csi/call.c services/csi/grpc.c services/csi/requests.c
%C%_fuzz_grpc_CFLAGS = $(AM_CFLAGS) $(CSI_CFLAGS)
%C%_fuzz_grpc_LDADD = services/csi/libmessages.a $(BASE_LIBS) $(CSI_LIBS)
$(%C%_fuzz_grpc_OBJECTS): services/csi/csi.pb-c.h
endif
