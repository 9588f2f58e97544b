# Manual pages, and docs/protocol.md, which is made from the message table.
dist_man8_MANS = \
    %D%/man/cairn-inspect.8 \
    %D%/man/cairn-metaserver.8 \
    %D%/man/cairn-chunkserver.8 \
    %D%/man/cairn-mount.8 \
    %D%/man/mount.cairn.8 %D%/man/umount.fuse.cairn.8
dist_doc_DATA = \
    README.md ARCHITECTURE.md CONTRIBUTING.md \
    %D%/authority.md %D%/client.md %D%/data-path.md %D%/decisions.md %D%/deploy.md %D%/disk-formats.md %D%/hazards.md %D%/leases.md \
    %D%/operations.md %D%/performance.md %D%/placement.md %D%/protocol.md %D%/raft.md %D%/replicas.md %D%/security.md %D%/testing.md

protocol:
	$(AWK) -f $(srcdir)/docs/make-protocol.awk $(srcdir)/common/wire/messages.tbl > $(srcdir)/docs/protocol.md
.PHONY: protocol
