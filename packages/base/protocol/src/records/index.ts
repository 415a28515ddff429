// Record batches: header access, validation, reading and building.

export * from './batch-header.ts';
export * from './batch-positions.ts';
export * from './batch-verifier.ts';
export * from './check-batch.ts';
export * from './control-record.ts';
export * from './record-error.ts';
export * from './record-headers.ts';
export * from './record-reader.ts';
export * from './record-writer.ts';
export { crc32c } from '../crc32c.ts';
export { concatRecords } from './record-buffers.ts';
export { fieldSize, headersSize, writeField, writeHeaders } from './record-fields.ts';
export { varintSize, varlongSize, writeVarint, writeVarlong } from './varint.ts';
