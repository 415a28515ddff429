// The headers of the change events that `moldau cdc` writes, and that sinks and stream applications read.

/** On a tombstone, the value of its delete event, which compaction removes first. */
export const DELETE_HEADER = '__moldau.delete';
/** On a delete, a JSON array of the fields of `before` that are neither stand-ins nor omitted. */
export const IDENTITY_HEADER = '__moldau.identity';
/** Marks a row that is copied because the topic can have missed changes, such as those of a migration. */
export const REPAIR_HEADER = '__moldau.repair';
/** Marks the delete of a former key, which a migration has replaced. */
export const FORMER_KEY_HEADER = '__moldau.formerkey';
/** A JSON array: the former key and, if a row matches it, that row's former and current key columns. */
export const KEY_VALUES_HEADER = '__moldau.keyvalues';
/** On the delete of a former key, a JSON array of the table's current columns that are 64-bit integers. */
export const BIGINTS_HEADER = '__moldau.bigints';
/** The value of the former key's last record, so that a reader can decode the key as it did then. */
export const FORMER_VALUE_HEADER = '__moldau.formervalue';
/** On every event after a migration of the key: when the source began to replace the keys, in Unix ms. */
export const KEY_VERSION_HEADER = '__moldau.keyversion';
