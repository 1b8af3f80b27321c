/*
 * Tells a torn last write of the WAL from a corrupt one.
 *
 * A tear leaves whole sectors with their old content. In a new segment that is zeros. In a recycled
 * segment it is unknown, so any sector after the one with the batch header may be old. A flipped
 * bit can therefore have the shape of a tear, as it can in a batch that holds a sector of zeros.
 * Only the checksum can reveal it there.
 */
#ifndef METASTORE_STORAGED_LOG_WAL_TAIL_H
#define METASTORE_STORAGED_LOG_WAL_TAIL_H

#include <stddef.h>
#include <stdint.h>

#include "common/base/err.h"
#include "storaged/log/wal/format.h"

/* The search for a flipped bit takes quadratic time: about half a second at this batch size. */
#define WAL_TAIL_SEARCH_BYTES_MAX (32u << 10)

/*
 * Returns true if a power failure can have left the invalid data at `tail`, where a batch was
 * expected. len_bytes reaches to the end of the segment. The data is modified and then restored.
 */
bool wal_tail_is_torn(uint8_t *tail, size_t len_bytes, const struct wal_header *segment);

/*
 * Makes the batch at `offset` in the segment file `name` valid again, durably, if one flipped bit
 * is all that is wrong with it. *is_corrected tells whether it was. The WAL must not be open.
 * Returns MS_EIO, MS_ENOSPC or MS_ENOMEM on failure.
 */
int wal_tail_correct(const char *directory, const char *name, uint64_t offset, bool *is_corrected,
                     struct ms_err *err);

#endif
