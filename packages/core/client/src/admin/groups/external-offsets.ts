// Marks committed offsets that only report progress, because the consumer stores its real offsets elsewhere.
// It is apart from seek-group.ts, which is loaded lazily.

/** The start of the commit metadata of a sink connector whose destination stores the offsets. */
export const EXTERNAL_OFFSETS_METADATA = 'moldau.connect.offsets.in.destination';
