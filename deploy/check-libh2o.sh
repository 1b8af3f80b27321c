#!/bin/sh
# Usage: check-libh2o.sh PROGRAM LIBRARY
#
# Fails unless libh2o calls the chunked decoder of PROGRAM instead of its own. LIBRARY is the static
# or shared libh2o that PROGRAM was linked with. See apid/http/chunked_decoder.h. The script runs
# neither file, so they can be for another architecture.
set -eu
export LC_ALL=C
program=$1
library=$2
symbol=phr_decode_chunked

fail() {
    echo "check-libh2o: $program would use libh2o's own chunked decoder, which allows request" \
        "smuggling: $*. See apid/http/chunked_decoder.h." >&2
    exit 1
}

if [ "${library##*.}" = a ]; then
    # The link has succeeded. If libh2o needs the function and lacks it, the program defines it.
    ! nm --defined-only "$library" | grep -q " $symbol\$" || fail "$library defines $symbol"
    nm --undefined-only "$library" | grep -q " $symbol\$" || fail "$library does not call $symbol"
    exit 0
fi

readelf --dynamic "$program" | grep -q 'NEEDED.*libh2o-evloop' || fail "the program does not load a shared libh2o-evloop"
nm --dynamic --defined-only "$program" | grep -q " T $symbol\$" || fail "the program does not export $symbol"
# A library that was linked with -Bsymbolic, or that hides the function, has no such relocation.
readelf --relocs --wide "$library" | grep -qw $symbol ||
    fail "$library does not look up $symbol through the dynamic linker; add H2O=static to the make command"
