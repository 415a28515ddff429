// The JSON lines format and filters, for the CLI and the console. Not a public API.

export { allOf, type Filter, FilterError, parseFilter } from '../record-lines/filter.ts';
export {
  fieldAt,
  fromJsonRecord,
  LineError,
  numberText,
  parseExactJson,
  parseJsonLine,
  toJsonBytes,
  toJsonRecord,
  tryParseJsonValue,
} from '../record-lines/json-line.ts';
export {
  encodeUtf8,
  type HeaderBytes,
  type RecordBytes,
  type RecordInput,
  tryDecodeUtf8,
} from '../record-lines/record-bytes.ts';
