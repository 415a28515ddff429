// The format of change events, for their writer and all their readers. Not a public API.

export { ChangeEvent, type EventPosition, formatSequence } from './change-event.ts';
export { DELETED_FIELD, isEnvelope, type Operation, unwrapPayload } from './envelope.ts';
export * from './headers.ts';
export {
  DEFAULT_PLACEHOLDER,
  findUnavailableFields,
  isPlaceholder,
  toPlaceholder,
  toUuid,
} from './unavailable-values.ts';
