# What is installed besides programs and documents; and the archive, the packages and the binary tarball.

# For Prometheus and Grafana.
dist_pkgdata_DATA = %D%/monitoring/prometheus.yml %D%/monitoring/cairn-rules.yml \
    %D%/monitoring/cairn-dashboard.json
sysusersdir = $(prefix)/lib/sysusers.d
dist_sysusers_DATA = %D%/systemd/cairn.conf
bashcompletiondir = $(datadir)/bash-completion/completions
units = cairn-metaserver.service cairn-chunkserver.service cairn-web.service \
    cairn-backup.service cairn-backup.timer cairn-check.service cairn-check.timer
scripts = setup
units += cairn-alert.service cairn-mirror.service
units += cairn-offsite.service cairn-offsite.timer
scripts += offsite
dist_pkgdata_DATA += %D%/offsite.env
dist_pkgdata_DATA += %D%/gateways/smb.conf %D%/gateways/ganesha.conf %D%/gateways/cairn-s3.service \
    %D%/gateways/needs-cairn.conf
units += cairn-gateway.service
dist_pkgdata_DATA += %D%/kubernetes/volume.yaml
dist_pkgdata_DATA += %D%/kubernetes/csi.yaml
if HAVE_CSI
units += cairn-csi.service
endif
# The Ansible role is used from the sources, on a machine that needs no Cairn.
EXTRA_DIST = %D%/ansible

# fill SOURCE TARGET MODE. The paths are filled in only now, because "make install prefix=..." may change them.
define_fill = fill() { rm -f "$$2" && sed -e 's|[@]bindir@|$(bindir)|g; s|[@]sbindir@|$(sbindir)|g' \
    -e 's|[@]pkglibexecdir@|$(pkglibexecdir)|g; s|[@]sysusersdir@|$(sysusersdir)|g; s|[@]pkgdatadir@|$(pkgdatadir)|g' \
    "$(srcdir)/%D%/$$1" > "$$2" && chmod $$3 "$$2"; }
install-data-local:
	$(MKDIR_P) "$(DESTDIR)$(bashcompletiondir)" "$(DESTDIR)$(unitdir)" "$(DESTDIR)$(pkglibexecdir)" "$(DESTDIR)$(sbindir)"
	$(INSTALL_DATA) $(srcdir)/%D%/cairn.bash "$(DESTDIR)$(bashcompletiondir)/cairn"
	$(AM_V_at)$(define_fill); \
	fill ../services/gateway/gateway.sh "$(DESTDIR)$(sbindir)/cairn-gateway" 755 || exit; \
	for name in $(units); do fill systemd/$$name "$(DESTDIR)$(unitdir)/$$name" 644 || exit; done; \
	for name in $(scripts); do fill $$name.sh "$(DESTDIR)$(pkglibexecdir)/$$name" 755 || exit; done

# Only an install by root, to where systemd looks, changes anything outside its directories.
is_for_system = test -z "$(DESTDIR)" && test "$$(id -u)" = 0 && \
    echo "$(unitdir)" | grep -Eqx '/(etc|lib|usr/+lib|usr/local/+lib)/systemd/system/?'
install-data-hook:
	@if $(is_for_system); then "$(pkglibexecdir)/setup" add; elif test -z "$(DESTDIR)"; then \
	    echo "No service and no user was set up. A server needs them: see docs/guide/install.md"; fi
uninstall-local:
	@if $(is_for_system) && test -x "$(pkglibexecdir)/setup"; then "$(pkglibexecdir)/setup" remove; fi
	rm -f "$(DESTDIR)$(bashcompletiondir)/cairn" "$(DESTDIR)$(sbindir)/cairn-gateway"
	for name in $(units); do rm -f "$(DESTDIR)$(unitdir)/$$name"; done
	for name in $(scripts); do rm -f "$(DESTDIR)$(pkglibexecdir)/$$name"; done

# The archive has all that git tracks. MANIFEST lists that, for a "make dist" without git.
dist-hook:
	(cd $(srcdir) && if test -e .git; then git ls-files; else cat MANIFEST; fi) > $(distdir)/MANIFEST
	chmod -R u+w $(distdir)
	tar -C $(srcdir) -T $(distdir)/MANIFEST -cf $(distdir)/tracked.tar
	cd $(distdir) && tar -xf tracked.tar && rm tracked.tar
	. $(srcdir)/%D%/project.conf && sed -e 's/[@]VERSION@/$(VERSION)/' -e "s|[@]PROJECT_URL@|$$PROJECT_URL|" -e '/^URL: *$$/d' \
	    $(srcdir)/%D%/cairn.spec.in > $(distdir)/cairn.spec

deb:
	CC="$(CC)" sh $(srcdir)/%D%/build-deb.sh $(abs_builddir)/deb
binary-tarball: all
	MAKE="$(MAKE)" sh $(srcdir)/%D%/build-tarball.sh $(PACKAGE)-$(VERSION)-linux-$$(uname -m)
bundle: binary-tarball # the name that releases up to 0.8 documented
.PHONY: deb binary-tarball bundle
