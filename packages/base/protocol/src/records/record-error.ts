// Thrown for malformed records. The batch has passed its CRC check, so the records were already malformed
// when the batch was built.

export class RecordError extends Error {
  override readonly name = 'RecordError';
  readonly code = 'INVALID_RECORD';
}
