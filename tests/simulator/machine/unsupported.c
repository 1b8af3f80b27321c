/*
 * Takes the place of the simulator in the builds that cannot have one.
 */
#include <stdio.h>

#include "tests/simulator/control.h"

int main(void)
{
#ifdef MS_SANITIZED
    (void)puts("SKIP: the simulator cannot run programs that were built with sanitizers");
#else
    (void)puts("SKIP: the simulator runs only on amd64");
#endif
    return SIM_EXIT_UNSUPPORTED;
}
