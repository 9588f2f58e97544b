# services: the services that run as `cairn alert`, `cairn mirror` and `cairn web`.
noinst_LIBRARIES += %D%/libservices.a
%C%_libservices_a_SOURCES = \
    %D%/alert/deliver.c %D%/alert/deliver.h \
    %D%/alert/message.c %D%/alert/message.h \
    %D%/alert/problems.c %D%/alert/problems.h \
    %D%/alert/quota_mail.c %D%/alert/quota_mail.h \
    %D%/alert/sender.c %D%/alert/sender.h \
    %D%/alert/settings.c %D%/alert/settings.h \
    %D%/mirror/connection.c \
    %D%/mirror/files.c \
    %D%/mirror/home.c %D%/mirror/home.h \
    %D%/mirror/models.c \
    %D%/mirror/names.c \
    %D%/mirror/own_damage.c \
    %D%/mirror/receive.c %D%/mirror/receive.h \
    %D%/mirror/receive_private.h \
    %D%/mirror/round.c %D%/mirror/round.h \
    %D%/mirror/round_private.h \
    %D%/mirror/service.c %D%/mirror/service.h \
    %D%/mirror/settings.h \
    %D%/mirror/settings_apply.c \
    %D%/mirror/settings_clients.c \
    %D%/mirror/settings_file.c \
    %D%/mirror/settings_parents.c \
    %D%/mirror/settings_places.c \
    %D%/mirror/settings_private.h \
    %D%/mirror/site.c %D%/mirror/site.h \
    %D%/mirror/snap_access.c \
    %D%/mirror/task_pool.c %D%/mirror/task_pool.h \
    %D%/mirror/trees.c \
    %D%/mirror/verify.c %D%/mirror/verify.h \
    %D%/mirror/work_dir.c \
    %D%/web/archive.c %D%/web/archive.h \
    %D%/web/changes.c %D%/web/changes.h \
    %D%/web/exposition.c %D%/web/exposition.h \
    %D%/web/history.c %D%/web/history.h \
    %D%/web/http.c %D%/web/http.h \
    %D%/web/look.c %D%/web/look.h \
    %D%/web/metrics.c \
    %D%/web/overview.c \
    %D%/web/rebuild.c %D%/web/rebuild.h \
    %D%/web/replies.c %D%/web/replies.h \
    %D%/web/usage.c %D%/web/usage.h \
    %D%/web/watch.c %D%/web/watch.h

# What `cairn web` serves is inside the program.
web_files = $(srcdir)/%D%/web/page.html $(srcdir)/%D%/web/page.css $(srcdir)/%D%/web/page.js \
    $(srcdir)/%D%/web/commands.js $(srcdir)/%D%/web/draw.js $(srcdir)/%D%/web/openapi.json
nodist_%C%_libservices_a_SOURCES = %D%/web/files.c
CLEANFILES += %D%/web/files.c
%D%/web/files.c: $(srcdir)/%D%/web/embed.sh $(web_files) $(srcdir)/packaging/project.conf Makefile
	$(AM_V_GEN)$(MKDIR_P) %D%/web && . $(srcdir)/packaging/project.conf && \
	    sh $(srcdir)/%D%/web/embed.sh "$$PROJECT_URL" '$(docdir)' $(web_files) > $@.new && mv $@.new $@
