// Level one of validation: checks that the schema id of each key or value is registered under its subject.
// One IdScan makes one pass over one batch, on the event loop, against this process's copy of the registry.
//
// Invariants:
// - A scan does no I/O and parses no schema. It reports what it would need to be conclusive: a more recent
//   state (`hasMisses`), or the record names of some schemas (`unnamed`).
// - A schema id header contains no part of the data, because deserializers would not read that part.
// - A record with the same id as the record before it costs one comparison and no allocation.

import type { RecordCursor } from '@moldau/protocol/records';
import type { BatchToValidate, PartRules, RecordPart } from '@moldau/protocol/records/schema-validator';
import {
  peekSchemaId,
  prefixLength,
  readMessageIndexes,
  SCHEMA_ID_HEADERS,
  type SchemaId,
  subjectName,
  writeMessageIndexes,
  writePrefix,
} from '@moldau/schemas/client/wire-format';
import { DataError } from '@moldau/schemas/data/data-error';
import type { RegistryState } from '../state/registry-state.ts';
import { KnownSchema } from './known-schema.ts';
import type { RecordNames } from './record-names.ts';
import { describeId, type Problem, Violations } from './violations.ts';

/** The number of results that a scan remembers, and the number of schemas that it lists in `unnamed`. */
const MAX_REMEMBERED = 1000;

const HEADER_KEYS = {
  key: Buffer.from(SCHEMA_ID_HEADERS.key),
  value: Buffer.from(SCHEMA_ID_HEADERS.value),
};

/** The result for all keys or values that start with the same bytes. */
interface Finding {
  /** The magic byte, the id and, if they select the subject, the message indexes. */
  readonly prefix: Uint8Array;
  readonly problem: Problem | undefined;
}

interface PartScan {
  readonly part: RecordPart;
  readonly rules: PartRules;
  /** The subject's latest version, if the rules apply it to plain JSON. */
  readonly latest: KnownSchema | undefined;
  readonly findings: Map<SchemaId, Finding>;
  /** The results of lookups. The cost of a lookup grows with the number of subjects that have the schema. */
  readonly known: Map<SchemaId, KnownSchema | undefined>;
  /** The schemas of the records that passed. */
  readonly accepted: Map<SchemaId, KnownSchema>;
  last: Finding | undefined;
  /** True if `last` is the finding for a header. */
  isLastInHeader: boolean;
}

export class IdScan {
  readonly violations = new Violations();
  readonly parts: PartScan[] = [];
  /** The schemas whose record names are needed. The scan is incomplete unless this set is empty. */
  readonly unnamed = new Set<KnownSchema>();
  /** True if a violation could be caused by a registration that this process has not read yet. */
  hasMisses = false;
  readonly state: RegistryState;
  /** The revision of `state` when the scan began. */
  readonly revision: number;
  readonly #batch: Pick<BatchToValidate, 'topic' | 'rules'>;
  readonly #names: Pick<RecordNames, 'get'>;

  constructor(
    batch: Pick<BatchToValidate, 'topic' | 'rules'>,
    state: RegistryState,
    names: Pick<RecordNames, 'get'>,
  ) {
    this.#batch = batch;
    this.state = state;
    this.revision = state.revision;
    this.#names = names;
    for (const part of ['key', 'value'] as const) {
      const rules = batch.rules[part];
      if (rules !== undefined)
        this.parts.push({
          part,
          rules,
          latest:
            rules.isPlainJson === true
              ? KnownSchema.findLatest(state, `${batch.topic}-${part}`, batch.rules.context)
              : undefined,
          findings: new Map(),
          known: new Map(),
          accepted: new Map(),
          last: undefined,
          isLastInHeader: false,
        });
    }
  }

  readonly visit = (record: RecordCursor): void => {
    for (const scan of this.parts) {
      const { part, last } = scan;
      if (!(part === 'key' ? record.hasKey : record.hasValue)) continue;
      if (scan.latest?.type === 'JSON') {
        scan.accepted.set(scan.latest.id, scan.latest);
        continue;
      }
      const header = record.headerCount === 0 ? null : (record.findHeader(HEADER_KEYS[part]) ?? null);
      const isRepeated =
        last !== undefined &&
        (header === null
          ? record.startsWith(part, last.prefix)
          : scan.isLastInHeader && isEqual(header, last.prefix));
      const problem = isRepeated ? last.problem : this.#check(scan, record[part]!, header);
      if (problem !== undefined) this.violations.add(part, record.offset, problem);
    }
  };

  #check(scan: PartScan, bytes: Uint8Array, header: Uint8Array | null): Problem | undefined {
    const { part, rules, findings } = scan;
    const schemaId = peekSchemaId(header ?? bytes);
    if (schemaId === undefined && rules.isPlainJson === true) {
      this.hasMisses = true;
      if (scan.latest === undefined) return NO_SUBJECT[part];
    }
    if (schemaId === undefined) return (header === null ? NO_PREFIX : BAD_HEADER)[part];
    const known = this.#find(scan, schemaId);
    const rest = (header ?? bytes).subarray(prefixLength(header ?? bytes));
    const hasIndexes = known?.type === 'PROTOBUF' && (rules.strategy !== 'topic' || header !== null);
    const { indexes, length = 0 } = (hasIndexes ? tryReadIndexes(rest) : undefined) ?? {};
    if (hasIndexes && indexes === undefined) return BAD_INDEXES[part];
    if (header !== null && known !== undefined && rest.length > length) return LONG_HEADER[part];
    const key = indexes === undefined ? schemaId : `${schemaId} ${indexes.join()}`;
    let finding = findings.get(key);
    if (finding === undefined) {
      const prefix = writePrefix(schemaId);
      finding = {
        prefix: indexes === undefined ? prefix : Buffer.concat([prefix, writeMessageIndexes(indexes)]),
        problem: this.#findProblem(scan, schemaId, known, indexes),
      };
      if (findings.size < MAX_REMEMBERED) findings.set(key, finding);
    }
    scan.last = finding;
    scan.isLastInHeader = header !== null;
    return finding.problem;
  }

  #find({ known }: PartScan, schemaId: SchemaId): KnownSchema | undefined {
    if (known.has(schemaId)) return known.get(schemaId);
    const found = KnownSchema.find(this.state, schemaId, this.#batch.rules.context);
    if (known.size < MAX_REMEMBERED) known.set(schemaId, found);
    return found;
  }

  #findProblem(
    { part, rules: { strategy }, accepted }: PartScan,
    schemaId: SchemaId,
    known: KnownSchema | undefined,
    indexes: readonly number[] | undefined,
  ): Problem | undefined {
    const { topic, rules } = this.#batch;
    const qualifier = rules.context === '.' ? '' : `:${rules.context}:`;
    const miss = (reason: Problem['reason'], text: string): Problem => {
      this.hasMisses = true;
      return { level: 'id', reason, schemaId, message: `The ${part} has ${describeId(schemaId)}, ${text}.` };
    };
    if (known === undefined)
      return miss('unknown_id', `which is not registered${qualifier && ` in the context ${rules.context}`}`);
    let recordName: string | undefined;
    if (strategy !== 'topic') {
      // Check this first, so that a producer cannot learn the record names of other topics' schemas.
      if (strategy === 'topic-record' && !known.hasSubjectWithPrefix(`${topic}-`))
        return miss('wrong_subject', `which is not registered under any subject "${qualifier}${topic}-*"`);
      const names = this.#names.get(known);
      if (names === undefined) {
        if (this.unnamed.size < MAX_REMEMBERED) this.unnamed.add(known);
        return undefined;
      }
      recordName = names.get((indexes ?? [0]).join());
      if (recordName === undefined)
        return miss('wrong_subject', "which has no record name for the topic's subject name strategy");
    }
    const subject = subjectName(strategy, topic, part, recordName);
    const status = known.statusIn(subject);
    // The schema can belong to any other topic, so the message must not contain its record name.
    if (status === 'absent' && strategy === 'record')
      return miss('wrong_subject', 'which is not registered under the subject that has its record name');
    if (status === 'absent')
      return miss('wrong_subject', `which is not registered under the subject "${qualifier}${subject}"`);
    if (status === 'deleted')
      return miss('deleted_version', `whose version in the subject "${qualifier}${subject}" is deleted`);
    accepted.set(schemaId, known);
    return undefined;
  }
}

function isEqual(a: Uint8Array, b: Uint8Array): boolean {
  for (let at = 0; at < b.length; at++) if (a[at] !== b[at]) return false;
  return a.length === b.length;
}

function tryReadIndexes(body: Uint8Array): ReturnType<typeof readMessageIndexes> | undefined {
  try {
    return readMessageIndexes(body);
  } catch (error) {
    if (error instanceof DataError) return undefined;
    throw error;
  }
}

function missingId(describe: (part: RecordPart) => string): Record<RecordPart, Problem> {
  const problem = { level: 'id', reason: 'missing_id', schemaId: undefined } as const;
  return { key: { ...problem, message: describe('key') }, value: { ...problem, message: describe('value') } };
}

const NO_PREFIX = missingId(
  (part) => `The ${part} does not start with a magic byte and a schema id. Use a schema registry serializer.`,
);
const NO_SUBJECT = missingId(
  (part) => `The topic validates each ${part}, but has no schema. Register one under TOPIC-${part}.`,
);
const BAD_HEADER = missingId(
  (part) => `The header ${SCHEMA_ID_HEADERS[part]} contains no schema id or GUID.`,
);
const LONG_HEADER = missingId(
  (part) => `The header ${SCHEMA_ID_HEADERS[part]} has extra bytes after the schema id.`,
);
const BAD_INDEXES = missingId((part) => `The ${part} has malformed Protobuf message indexes.`);
