// The entry point for `moldau cdc verify`, `moldau cdc types` and `moldau dev`. It is separate because it
// loads SQLite.

export { dropCreatedSlot, type SlotIdentity } from './drop-created-slot.ts';
export { rowTypes } from './row-types.ts';
export { type TableVerdict, type VerifyOptions, verifyTables } from './verify-tables.ts';
