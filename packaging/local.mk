# Packages for Debian, from debian/, into the directory deb of the build tree.
bashcompletiondir = $(datadir)/bash-completion/completions
install-data-local:
	$(MKDIR_P) $(DESTDIR)$(bashcompletiondir)
	$(INSTALL_DATA) $(srcdir)/packaging/cairn.bash $(DESTDIR)$(bashcompletiondir)/cairn
uninstall-local:
	rm -f $(DESTDIR)$(bashcompletiondir)/cairn
# For Prometheus and Grafana.
dist_pkgdata_DATA = %D%/monitoring/prometheus.yml %D%/monitoring/cairn-rules.yml \
    %D%/monitoring/cairn-dashboard.json
deb:
	sh $(srcdir)/packaging/build-deb.sh $(abs_builddir)/deb
# The sources of the last commit. They are built as a clone is: ./autogen.sh first.
dist:
	git -C $(srcdir) -c tar.tar.xz.command='xz -c' archive --prefix=$(PACKAGE)-$(VERSION)/ -o $(abs_builddir)/$(PACKAGE)-$(VERSION).tar.xz HEAD
.PHONY: deb dist
