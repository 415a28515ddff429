// Internals that only the suites and the tests of other packages need.

export { parseConnectionUrl } from '../src/database/connection-url.ts';
export { PostgresDatabase } from '../src/database/postgres-database.ts';
export { parseOffset, StreamPosition } from '../src/source/stream-position.ts';
export { MAPPED_TYPES } from '../src/source/values/type-formats.ts';
