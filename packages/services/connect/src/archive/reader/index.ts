// Reads a local archive of the files sink.

export { splitColumn } from '../columns.ts';
export { type ArchivedFile, type ArchivedPartition, listArchive } from './list-archive.ts';
export { countRows, readRows } from './read-rows.ts';
