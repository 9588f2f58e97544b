/* For image.sh: gathers the variables of a program, so that the world can reset them. */
SECTIONS
{
    /* These are not reset: constants, and the counters of gcov. The first pattern that matches decides. */
    .data.rel.ro 0 : { *(.data.rel.ro .data.rel.ro.*) }
    .bss.gcov 0 : { *(.bss.__gcov*) }
    .data.image 0 : ALIGN(64)
    {
        image_data = .;
        *(.data .data.* .bss .bss.* COMMON)
        . = ALIGN(64);
        image_data_end = .;
    }
    .tbss 0 : { *head.o(.tbss.first) *program.o(.tbss .tbss.*) *head.o(.tbss.last) }
    /* A thread-local variable with a first value does not link: the world would not switch it. */
    /DISCARD/ : { *(.tdata .tdata.*) }
}
