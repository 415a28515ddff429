// Formats schemas and a registry's messages for output.
//
// Invariant: text from a registry reaches a terminal only with its control characters escaped.

import { parseExactJson } from '@moldau/client/record-lines';
import { escapeControlChars } from '@moldau/primitives';
import type { SchemaReference, StoredSchema } from '@moldau/schemas/client/registry-client';
import type { Terminal } from '../output/terminal.ts';

/** Returns the text of a schema without a final line break. A registry stores JSON on one line. */
export function indentSchema({ schema, schemaType }: Pick<StoredSchema, 'schema' | 'schemaType'>): string {
  try {
    if (schemaType !== 'PROTOBUF') return JSON.stringify(parseExactJson(schema), null, 2);
  } catch {
    // An Avro schema can have comments.
  }
  return schema.trimEnd();
}

/** On a terminal, escapes all control characters except line breaks and tabs. */
export function visibleText(text: string, terminal: Terminal): string {
  return terminal.interactive ? text.replaceAll(/[^\n\t]+/g, escapeControlChars) : text;
}

/** Formats a reference as the value of --reference. */
export function formatReference({ name, subject, version }: SchemaReference): string {
  return `${name}=${subject}@${version}`;
}
