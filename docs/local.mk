# Documents and manual pages.
dist_man1_MANS = %D%/reference/man/cairn.1
dist_man8_MANS = \
    %D%/reference/man/cairn-csi.8 \
    %D%/reference/man/cairn-gateway.8 \
    %D%/reference/man/cairn-inspect.8 \
    %D%/reference/man/cairn-metaserver.8 \
    %D%/reference/man/cairn-chunkserver.8 \
    %D%/reference/man/cairn-mount.8 \
    %D%/reference/man/mount.cairn.8 %D%/reference/man/umount.fuse.cairn.8

# Installed with their directories, so that the links between them work.
nobase_dist_doc_DATA = \
    README.md ARCHITECTURE.md CONTRIBUTING.md NEWS SECURITY.md packaging/project.conf \
    %D%/guide/README.md %D%/guide/audit.md %D%/reference/small-files.md %D%/guide/backups.md %D%/guide/comparison.md %D%/guide/concepts.md %D%/guide/containers.md \
    %D%/guide/deploy.md %D%/guide/disasters.md %D%/guide/disks.md %D%/guide/failures.md %D%/guide/faq.md \
    %D%/guide/shutdown.md %D%/guide/smb.md %D%/guide/accounts.md %D%/guide/checklist.md \
    %D%/guide/gateways.md %D%/guide/health.md %D%/guide/install.md %D%/guide/monitoring.md %D%/guide/moving-in.md \
    %D%/reference/limits.md %D%/guide/second-site.md %D%/guide/kubernetes.md %D%/guide/network.md %D%/guide/zones.md \
    %D%/guide/offsite.md %D%/guide/one-machine.md %D%/guide/performance.md %D%/guide/planning.md \
    %D%/guide/ansible.md %D%/guide/classes.md %D%/guide/cold.md %D%/guide/diagnosis.md %D%/guide/mounting.md \
    %D%/guide/quotas.md %D%/guide/replicas.md %D%/guide/security.md %D%/reference/semantics.md %D%/guide/servers.md \
    %D%/guide/snapshots.md %D%/guide/trash.md %D%/guide/troubleshooting.md %D%/guide/tutorial.md \
    %D%/guide/upgrades.md %D%/guide/users.md %D%/guide/virtual-machines.md %D%/reference/by-hand.md \
    %D%/reference/disk-formats.md %D%/reference/jobs.md %D%/reference/log-events.md %D%/reference/protocol.md \
    %D%/reference/settings.md %D%/reference/keys.md %D%/reference/metrics.md \
    %D%/images/architecture.svg %D%/images/page-light.png %D%/images/page-dark.png %D%/images/protection.png \
    %D%/internals/benchmarks.md %D%/internals/leftovers.md %D%/internals/snapshots.md \
    %D%/internals/audit.md %D%/internals/bundles.md %D%/internals/mirror.md %D%/internals/csi.md %D%/internals/authority.md %D%/internals/power-cuts.md %D%/internals/journal.md %D%/internals/time.md %D%/internals/client.md %D%/internals/coherence.md %D%/internals/succession.md \
    %D%/internals/backup.md %D%/internals/database.md %D%/internals/fairness.md %D%/internals/figures.md %D%/internals/gateways.md %D%/internals/kernels.md \
    %D%/internals/data-path.md %D%/internals/decisions.md %D%/internals/hazards.md \
    %D%/internals/chunk-life.md %D%/internals/mover.md \
    %D%/internals/placement.md %D%/internals/raft.md %D%/internals/replicas.md %D%/internals/rewrites.md \
    %D%/internals/quotas.md %D%/internals/known-issues.md \
    %D%/internals/scrub.md %D%/internals/testing.md %D%/internals/trash.md \
    %D%/internals/cold.md %D%/internals/upgrades.md %D%/internals/releasing.md

# Rewrites, in the source tree, the parts of the documents that come from tables.
generate: tools/cairn$(EXEEXT)
	$(srcdir)/%D%/generate.py tools/cairn$(EXEEXT)

# The documentation site. Open site/index.html.
site:
	$(srcdir)/%D%/site/build.py site
clean-local:
	rm -rf site
.PHONY: generate site
