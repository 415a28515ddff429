// The state of the key or the value in the produce dialog: its text, its encoding and the resulting bytes.
//
// Invariants:
// - A new record uses the topic's schema unless the user chooses another encoding.
// - The bytes are unknown until the topic's schemas have been looked up, or the user has chosen an encoding.
import { useDebouncedValue } from '@mantine/hooks';
import { useQuery } from '@tanstack/react-query';
import { useState } from 'react';
import type { Bytes, ExactRecord } from '../../../src/api/records/record-contract.ts';
import type { TopicSchemas } from '../../../src/api/schemas/schema-contract.ts';
import { path, request, type RequestError, useApi } from '../../data/api.ts';
import { indentJson } from './payload-text.ts';

const ENCODE_DELAY_MS = 300;

export interface Field {
  /** `schema`, `text`, `base64` or `null`. */
  readonly encoding: string;
  readonly text: string;
}

export interface PartEditor {
  readonly field: Field;
  readonly change: (change: Partial<Field>) => void;
  /** Undefined while the bytes are unknown, or the text does not match the schema. */
  readonly bytes: Bytes | undefined;
  /** The topic's subject for this part, and its latest version if it has one. */
  readonly subject: string | undefined;
  readonly version: number | undefined;
  /** An example of the JSON, if the subject encodes the text. */
  readonly template: string | undefined;
  readonly error: string | undefined;
  /** Whether a value with a JSON Schema gets the schema id. Undefined if there is no such choice. */
  readonly addsId: boolean | undefined;
  readonly setAddsId: (addsId: boolean) => void;
}

interface EditorOptions {
  readonly part: 'key' | 'value';
  readonly schemas: TopicSchemas | undefined;
  readonly isLookingUp: boolean;
  readonly original: ExactRecord | undefined;
  /** The original's JSON and the endpoint that encodes it, which take the place of the subject. */
  readonly decoded?: { readonly json: string; readonly encodeUrl: string } | undefined;
}

export function usePartEditor({ part, schemas, isLookingUp, original, decoded }: EditorOptions): PartEditor {
  const [chosen, choose] = useState<Partial<Field>>(
    () => (decoded ? { encoding: 'schema', text: decoded.json } : original && toField(original[part])) ?? {},
  );
  const subject = schemas?.[`${part}Subject`];
  const latest = schemas?.subjects.find(({ name }) => name === subject);
  const version = latest?.version ?? undefined;
  const withoutSchema = part === 'key' && chosen.text === undefined ? 'null' : 'text';
  const encoding = chosen.encoding ?? (version === undefined ? withoutSchema : 'schema');
  const hasSchema = encoding === 'schema';
  const usesSubject = hasSchema && version !== undefined && decoded === undefined;
  const [wantsId, setAddsId] = useState(false);
  const needsId =
    part === 'key' || schemas?.validation?.some((each) => each.part === part && each.id !== 'off');
  const addsId = usesSubject && latest?.type === 'JSON' && needsId !== true ? wantsId : undefined;
  const versionUrl = path`/subjects/${subject ?? ''}/versions/${version ?? ''}`;
  const { data } = useApi<{ json: string }>(
    `${versionUrl}/template`,
    {},
    { interval: false, enabled: usesSubject },
  );
  const example = usesSubject ? data?.json : undefined;
  const template = example && (part === 'key' ? example : indentJson(example));
  const field = { encoding, text: chosen.text ?? template ?? '' };

  const encodeUrl = usesSubject ? `${versionUrl}/encode` : decoded?.encodeUrl;
  const [json] = useDebouncedValue(field.text, ENCODE_DELAY_MS);
  const encoded = useQuery<Bytes, RequestError>({
    queryKey: [encodeUrl, hasSchema && json],
    queryFn: ({ signal }) => request<Bytes>('POST', encodeUrl!, { json }, signal),
    enabled: hasSchema && encodeUrl !== undefined && json !== '',
    gcTime: 0,
  });
  const result = addsId === false && encoded.isSuccess ? json : encoded.data;
  const change = (next: Partial<Field>): void => {
    // JSON and its encoded bytes have no text in common, so a switch replaces the text.
    if (next.encoding === 'schema')
      choose({ ...next, text: decoded?.json ?? ((encoding === 'text' && field.text) || undefined) });
    else if (hasSchema && next.encoding === 'base64')
      choose(toField(result ?? original?.[part] ?? { base64: '' }));
    else choose(changeField(chosen, next));
  };
  const isPending = isLookingUp && (chosen.encoding === undefined || usesSubject);
  const ifEncoded = json === field.text && encoded.isSuccess ? result : undefined;
  const bytes = isPending ? undefined : hasSchema ? ifEncoded : fromField(field);
  return {
    field,
    change,
    bytes,
    subject,
    version,
    template,
    error: encoded.error?.message,
    addsId,
    setAddsId,
  };
}

/** Typing into a null field turns it into text. */
export function changeField<Edited extends Partial<Field>>(field: Edited, change: Partial<Field>): Edited {
  return { ...field, ...(field.encoding === 'null' && { encoding: 'text' }), ...change };
}

export function toField(bytes: Bytes): Field {
  if (bytes === null) return { encoding: 'null', text: '' };
  return typeof bytes === 'string'
    ? { encoding: 'text', text: bytes }
    : { encoding: 'base64', text: bytes.base64 };
}

export function fromField({ encoding, text }: Field): Bytes {
  if (encoding === 'null') return null;
  return encoding === 'text' ? text : { base64: text.replaceAll(/\s/g, '') };
}
