// Thrown for malformed records. The batch has passed its CRC check, so the writer of the batch is at fault.

export class RecordError extends Error {
  override readonly name = 'RecordError';
  readonly code = 'INVALID_RECORD';
}
