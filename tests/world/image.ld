/* For image.sh: gathers the variables of a program, so that the world can reset them. */
SECTIONS
{
    .data.image 0 : ALIGN(64)
    {
        image_data = .;
        *(.data .data.rel .data.rel.local .bss COMMON)
        . = ALIGN(64);
        image_data_end = .;
    }
    .tbss 0 : { *(.tbss.first) *(.tbss) *(.tbss.last) }
    /* A thread-local variable with a first value does not link: the world would not switch it. */
    /DISCARD/ : { *(.tdata) }
}
