// The entry point for `moldau cdc verify` and `moldau cdc types`. It is separate because it loads SQLite.

export { rowTypes } from './row-types.ts';
export { type TableVerdict, type VerifyOptions, verifyTables } from './verify-tables.ts';
