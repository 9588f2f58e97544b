# Debian's stock kernels, for the tests in virtual machines. Only those are downloaded that a chosen test needs. Sourced by check.sh.
for version in 5.10 6.1 6.12; do
    job "build/linux-$version" waits 900 "" "" tests/lib/vm_kernel.sh $version "$out/linux-$version"
done
