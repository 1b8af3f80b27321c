#!/bin/sh
# Usage: check-libh2o.sh PROGRAM [ARCHIVE]
#
# Fails unless libh2o calls the chunked decoder of PROGRAM instead of its own. ARCHIVE is the static
# libh2o that PROGRAM was linked with. See apid/http/chunked_decoder.h.
set -eu
export LC_ALL=C
program=$1
archive=${2:-}
symbol=phr_decode_chunked

fail() {
    echo "check-libh2o: $program would use libh2o's own chunked decoder, which allows request" \
        "smuggling: $*. See apid/http/chunked_decoder.h." >&2
    exit 1
}

if [ -n "$archive" ]; then
    # The link has succeeded. If libh2o needs the function and lacks it, the program defines it.
    ! nm --defined-only "$archive" | grep -q " $symbol\$" || fail "$archive defines $symbol"
    nm --undefined-only "$archive" | grep -q " $symbol\$" || fail "$archive does not call $symbol"
    exit 0
fi

library=$(ldd "$program" | sed -n 's/.*libh2o-evloop.* => \(\/.*\) (0x.*/\1/p')
[ -n "$library" ] || fail "the program does not load a shared libh2o-evloop"
nm --dynamic --defined-only "$program" | grep -q " T $symbol\$" || fail "the program does not export $symbol"
# A library that was linked with -Bsymbolic, or that hides the function, has no such relocation.
readelf --relocs --wide "$library" | grep -qw $symbol ||
    fail "$library does not look up $symbol through the dynamic linker"
