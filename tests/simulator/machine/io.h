/*
 * Handlers of the calls that transfer data on any kind of descriptor.
 */
#ifndef METASTORE_TESTS_SIMULATOR_MACHINE_IO_H
#define METASTORE_TESTS_SIMULATOR_MACHINE_IO_H

#include "tests/simulator/machine/thread.h"

/* Serves the read() and recv() families. */
long io_read(struct thread *thread);

/* Serves the write() and send() families. */
long io_write(struct thread *thread);

/* Serves sendfile() and copy_file_range() between regular files. */
long io_copy(struct thread *thread);

/* Serves ioctl(). An unknown request fails the run. */
long io_control(struct thread *thread);

#endif
