// The entry point of `moldau dump-log`.

export { dumpFile } from './dump-file.ts';
export { rowAsJson, rowAsText } from './dump-row.ts';
export type { RecordDecoder } from './record-decoders.ts';
