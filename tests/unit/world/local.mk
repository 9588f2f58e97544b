# Unit tests of tests/world. The program also starts a second copy of itself.
IN_WORLD += %D%/test-world
%C%_test_world_SOURCES =
%C%_test_world_LDADD = %D%/test-world.img %D%/test-world.img $(WORLD_LIBS) $(CUNIT_LIBS)
EXTRA_PROGRAMS += %D%/test-world.img
%C%_test_world_img_SOURCES = %D%/suites.h %D%/test_disk.c %D%/test_process.c
%C%_test_world_img_LDADD = $(TEST_LIBS) $(BASE_LIBS)
%C%_test_world_img_LINK = $(IMAGE_LINK)
EXTRA_%C%_test_world_img_DEPENDENCIES = $(IMAGE_TOOLS)
