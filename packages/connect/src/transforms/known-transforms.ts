// The built-in transforms: all that ship with Kafka Connect 4.3, and some of Debezium's and Confluent's.

import { cast } from './cast.ts';
import { dropHeaders } from './drop-headers.ts';
import { extractField } from './extract-field.ts';
import { extractNewDocumentState } from './extract-new-document-state.ts';
import { extractNewRecordState, unwrapFromEnvelope } from './extract-new-record-state.ts';
import { filter } from './filter.ts';
import { flatten } from './flatten.ts';
import { headerFrom } from './header-from.ts';
import { hoistField } from './hoist-field.ts';
import { insertField } from './insert-field.ts';
import { insertHeader } from './insert-header.ts';
import { maskField } from './mask-field.ts';
import { regexRouter } from './regex-router.ts';
import { replaceField } from './replace-field.ts';
import { setSchemaMetadata } from './set-schema-metadata.ts';
import { timestampConverter } from './timestamp-converter.ts';
import { timestampRouter } from './timestamp-router.ts';
import { tombstoneHandler } from './tombstone-handler.ts';
import type { TransformDefinition } from './transform.ts';
import { valueToKey } from './value-to-key.ts';

export const TRANSFORMS: readonly TransformDefinition[] = [
  cast,
  dropHeaders,
  extractField,
  extractNewDocumentState,
  extractNewRecordState,
  filter,
  flatten,
  headerFrom,
  hoistField,
  insertField,
  insertHeader,
  maskField,
  regexRouter,
  replaceField,
  setSchemaMetadata,
  timestampConverter,
  timestampRouter,
  tombstoneHandler,
  unwrapFromEnvelope,
  valueToKey,
];
