// Encodes and decodes the records of the schemas topic, in the format that Confluent's registry, Redpanda and
// Karapace have in common. Keys and values are JSON.
//
//   keytype          key                value
//   SCHEMA           subject, version   id, schema, schemaType, references, metadata, ruleSet, deleted
//   CONFIG, MODE     subject or null    the config, or the mode
//   CONTEXT          tenant, context    the same
//   DELETE_SUBJECT   subject            version: soft-deletes the earlier records up to this version
//   CLEAR_SUBJECT    subject or null    removes the soft-deleted versions (read, but never written)
//   NOOP             subject            none, except for a context's highest id and the key of receipts
//
// Invariant: we write only these key types, so that the other registries can read our topic.

import { z } from 'zod';
import type { LogRecord } from '../log/schema-log.ts';
import { guidOf } from './guid.ts';
import {
  type Config,
  configShape,
  fingerprintOf,
  formatUuid,
  isEmpty,
  metadataShape,
  type Mode,
  MODES,
  type Reference,
  referenceShape,
  ruleSetShape,
  SCHEMA_TYPES,
  type SubjectVersion,
} from './model.ts';
import { contextOf, GLOBAL_CONTEXT, qualify, splitSubject, toContext } from './subject-name.ts';

/** The subject of the NOOP record that stores a context's highest id. Other registries ignore the record. */
const MAX_ID_SUBJECT = '__moldau_max_id';
const RECEIPT_KEY_SUBJECT = qualify('__moldau_receipt_key', GLOBAL_CONTEXT);
const NO_REFERENCES: readonly Reference[] = [];

/** Identifies an entry of the state. `subject` is a context scope for the entries of a whole context. */
export type Key =
  | { readonly type: 'SCHEMA'; readonly subject: string; readonly version: number }
  | {
      readonly type: 'CONFIG' | 'MODE' | 'CONTEXT' | 'DELETE_SUBJECT' | 'CLEAR_SUBJECT' | 'NOOP';
      readonly subject: string;
    };

export type Value =
  | { readonly type: 'SCHEMA'; readonly entry: SubjectVersion }
  | { readonly type: 'CONFIG'; readonly config: Config }
  | { readonly type: 'MODE'; readonly mode: Mode }
  | { readonly type: 'DELETE_SUBJECT'; readonly upToVersion: number }
  | { readonly type: 'NOOP'; readonly maxId: number; readonly deletedUpTo: number }
  | { readonly type: 'RECEIPT_KEY'; readonly key: string }
  | { readonly type: 'CONTEXT' | 'CLEAR_SUBJECT' };

const keyShape = z.object({
  keytype: z.enum(['SCHEMA', 'CONFIG', 'MODE', 'CONTEXT', 'DELETE_SUBJECT', 'CLEAR_SUBJECT', 'NOOP']),
  subject: z.string().nullish(),
  version: z.int32().nullish(),
  context: z.string().nullish(),
  seq: z.int().nullish(),
});

const idShape = z.object({ id: z.int32().nonnegative() });

const schemaShape = idShape.extend({
  guid: z.string().nullish(),
  /** Confluent's registry stores the GUID in this form: 16 bytes in base64. */
  md5: z.string().nullish(),
  /** Marks the text as canonical. Only we write it. */
  fingerprint: z.string().nullish(),
  schemaType: z.enum(SCHEMA_TYPES).nullish(),
  schema: z.string(),
  references: z.array(referenceShape).nullish(),
  metadata: metadataShape.nullish(),
  ruleSet: ruleSetShape.nullish(),
  deleted: z.boolean().nullish(),
  ts: z.number().nullish(),
});
const modeShape = z.object({ mode: z.enum(MODES) });
const deleteSubjectShape = z.object({ version: z.int32().nullish() });
const receiptKeyShape = z.object({ key: z.string() });
const maxIdShape = z.object({ maxId: z.int32(), deletedUpTo: z.int32().optional() });

/**
 * Returns the key, and the offset at which Redpanda intended to write the record.
 *
 * @throws Error if the key is malformed or has an unknown type
 */
export function decodeKey(text: string): { key: Key; seq: number | undefined } {
  const { keytype: type, subject: name, version, context, seq } = keyShape.parse(JSON.parse(text));
  const subject = type === 'CONTEXT' ? qualify('', toContext(context ?? '')) : qualify(name ?? '');
  if (type !== 'SCHEMA') return { key: { type, subject }, seq: seq ?? undefined };
  if (subject === '' || typeof version !== 'number') throw new Error('The key has no subject or no version.');
  return { key: { type, subject, version }, seq: seq ?? undefined };
}

/** @throws Error if the value is malformed */
export function decodeValue(key: Key, text: string, isRedpanda: boolean): Value {
  switch (key.type) {
    case 'SCHEMA':
      return { type: key.type, entry: decodeVersion(key.subject, key.version, text) };
    case 'CONFIG':
      return { type: key.type, config: configShape.parse(JSON.parse(text)) };
    case 'MODE':
      return { type: key.type, mode: modeShape.parse(JSON.parse(text)).mode };
    case 'DELETE_SUBJECT': {
      const { version } = deleteSubjectShape.parse(JSON.parse(text));
      return { type: key.type, upToVersion: isRedpanda ? Infinity : (version ?? Infinity) };
    }
    case 'NOOP': {
      if (key.subject === RECEIPT_KEY_SUBJECT)
        return { type: 'RECEIPT_KEY', key: receiptKeyShape.parse(JSON.parse(text)).key };
      if (splitSubject(key.subject).name !== MAX_ID_SUBJECT)
        return { type: key.type, maxId: 0, deletedUpTo: 0 };
      const { maxId, deletedUpTo = maxId } = maxIdShape.parse(JSON.parse(text));
      return { type: key.type, maxId, deletedUpTo };
    }
    default:
      return { type: key.type };
  }
}

/** Returns the id in a SCHEMA value that is otherwise unreadable, or 0. */
export function salvageId(text: string): number {
  try {
    return idShape.parse(JSON.parse(text)).id;
  } catch {
    return 0;
  }
}

function decodeVersion(subject: string, version: number, json: string): SubjectVersion {
  const value = schemaShape.parse(JSON.parse(json));
  const context = contextOf(subject);
  const type = value.schemaType ?? 'AVRO';
  const text = value.schema;
  const references = value.references?.length ? value.references : NO_REFERENCES;
  const metadata = isEmpty(value.metadata) ? undefined : value.metadata!;
  const ruleSet = isEmpty(value.ruleSet) ? undefined : value.ruleSet!;
  const content = { type, text, references, metadata, ruleSet };
  const fingerprint = fingerprintOf(content, context);
  const isForeign = value.fingerprint !== fingerprint;
  const guid = value.guid?.toLowerCase() ?? md5ToGuid(value.md5) ?? guidOf(content);
  const schema = { type, text, references, metadata, ruleSet, context, fingerprint, guid, isForeign };
  return {
    subject,
    version,
    id: value.id,
    schema,
    deleted: value.deleted ?? false,
    ts: value.ts ?? undefined,
  };
}

function md5ToGuid(md5: string | null | undefined): string | undefined {
  const hex = Buffer.from(md5 ?? '', 'base64').toString('hex');
  return hex.length === 32 ? formatUuid(hex) : undefined;
}

export function encodeKey(key: Key): string {
  const { type: keytype, subject } = key;
  if (key.type === 'SCHEMA') return JSON.stringify({ keytype, subject, version: key.version, magic: 1 });
  if (key.type === 'CONTEXT')
    return JSON.stringify({ keytype, tenant: 'default', context: contextOf(subject), magic: 0 });
  return JSON.stringify({ keytype, subject: subject === '' ? null : subject, magic: 0 });
}

const encode = (key: Key, value: object): LogRecord => ({
  key: encodeKey(key),
  value: JSON.stringify(value),
});

export function versionRecord({ subject, version, id, schema, deleted, ts }: SubjectVersion): LogRecord {
  return encode(
    { type: 'SCHEMA', subject, version },
    {
      subject,
      version,
      id,
      guid: schema.guid,
      fingerprint: schema.isForeign ? undefined : schema.fingerprint,
      schemaType: schema.type === 'AVRO' ? undefined : schema.type,
      references: schema.references.length === 0 ? undefined : schema.references,
      metadata: schema.metadata,
      ruleSet: schema.ruleSet,
      schema: schema.text,
      ts,
      deleted,
    },
  );
}

export const configRecord = (subject: string, config: Config): LogRecord =>
  encode({ type: 'CONFIG', subject }, { subject: subject || undefined, ...config });

export const modeRecord = (subject: string, mode: Mode): LogRecord =>
  encode({ type: 'MODE', subject }, { subject: subject || undefined, mode });

export const contextRecord = (context: string): LogRecord =>
  encode({ type: 'CONTEXT', subject: qualify('', context) }, { tenant: 'default', context });

export const deleteSubjectRecord = (subject: string, version: number): LogRecord =>
  encode({ type: 'DELETE_SUBJECT', subject }, { subject, version });

export const receiptKeyRecord = (key: string): LogRecord =>
  encode({ type: 'NOOP', subject: RECEIPT_KEY_SUBJECT }, { key });

/** @param deletedUpTo see `RegistryState.deletedUpTo`. Default: `maxId`. */
export const maxIdRecord = (context: string, maxId: number, deletedUpTo?: number): LogRecord =>
  encode({ type: 'NOOP', subject: qualify(MAX_ID_SUBJECT, context) }, { maxId, deletedUpTo });
