// Level two of validation, as it runs in a worker thread: decodes keys and values with their schemas. A job
// covers one time slice of one batch.
//
// Invariants:
// - A job depends on no earlier job, except that it can ask for a schema that is not cached.
// - A job that has the schema of its first record checks at least that record, so every batch finishes.

import { openBatch, type RecordCursor } from '@moldau/protocol/records';
import type { RecordPart, SchemaViolation } from '@moldau/protocol/records/schema-validator';
import type { TypedSource } from '@moldau/schemas/analyzer/analyzer';
import { avroFormat } from '@moldau/schemas/avro/avro-codec';
import {
  peekSchemaId,
  readFrame,
  SCHEMA_ID_HEADERS,
  type SchemaId,
} from '@moldau/schemas/client/wire-format';
import { decodeUtf8 } from '@moldau/schemas/data/value-text';
import { createJsonValidator } from '@moldau/schemas/json-schema/json-schema-validator';
import { protobufFormat } from '@moldau/schemas/protobuf/protobuf-codec';
import { describeId, type Problem, Violations } from './violations.ts';

/** After this time, a job ends and the rest of its batch waits for another turn. */
export const SLICE_MS = 50;
/** Each slice decompresses its batch. A slice lasts this many times as long, up to MAX_SLICE_MS. */
const SLICE_PER_DECOMPRESSION = 4;
const MAX_SLICE_MS = 200;
/** A larger key or value is not decoded. One allocation beyond the heap limit could end the process. */
export const MAX_PAYLOAD_BYTES = 8 * 1024 * 1024;
const MAX_CACHED_SCHEMAS = 1000;
const MAX_CACHED_CHARACTERS = 4 * 1024 * 1024;

const HEADER_KEYS = { key: Buffer.from(SCHEMA_ID_HEADERS.key), value: Buffer.from(SCHEMA_ID_HEADERS.value) };

interface PartToDecode {
  readonly part: RecordPart;
  /** The cache keys of the part's schemas. A record with another id is skipped. */
  readonly keys: ReadonlyMap<SchemaId, number>;
  /** The schema of all records, if they are JSON without a schema id. */
  readonly plainId: number | undefined;
}

export interface PayloadJob {
  /** A well-formed record batch. */
  readonly batch: Uint8Array;
  readonly parts: readonly PartToDecode[];
  /** The first step. The step of a key or value is `recordIndex * parts.length + partIndex`. */
  readonly from: number;
  /** The schema that the previous job asked for, or the reason why it has no source. */
  readonly schema: { readonly key: number; readonly source: TypedSource | string } | undefined;
  /** Shared memory in which the thread stores its current step, in case it is terminated. */
  readonly progress: Int32Array;
}

export interface PayloadResult {
  readonly violations: readonly SchemaViolation[];
  /** The step at which to continue. Undefined if the batch is finished. */
  readonly next?: number;
  /** The schema that the next step needs. */
  readonly missing?: SchemaId;
  /** The CPU time of the job in milliseconds, without the time to load its schema. */
  readonly cpuMs: number;
}

/** Throws if the body is invalid. A string is the reason why the schema is unusable. */
type Decoder = ((body: Uint8Array) => unknown) | string;

export class PayloadJobs {
  readonly #cpuMs: () => number;
  readonly #monotonicMs: () => number;
  readonly #decoders = new Map<number, Decoder>();
  #cachedCharacters = 0;

  constructor(time: { cpuMs(this: void): number; monotonicMs(this: void): number }) {
    this.#cpuMs = time.cpuMs;
    this.#monotonicMs = time.monotonicMs;
  }

  run({ batch, parts, from, schema, progress }: PayloadJob): PayloadResult {
    progress[0] = from;
    if (schema !== undefined) this.#load(schema.key, schema.source);
    const violations = new Violations();
    const startCpuMs = this.#cpuMs();
    const end = (rest?: Pick<PayloadResult, 'next' | 'missing'>): PayloadResult => ({
      ...rest,
      violations: violations.list,
      cpuMs: this.#cpuMs() - startCpuMs,
    });
    const startMs = this.#monotonicMs();
    const record = openBatch(batch);
    let step = 0;
    for (; step + parts.length <= from; step += parts.length) record.nextTimestamp();
    const openedMs = this.#monotonicMs();
    const sliceMs = Math.min(
      MAX_SLICE_MS,
      Math.max(SLICE_MS, SLICE_PER_DECOMPRESSION * (openedMs - startMs)),
    );
    while (record.next())
      for (const toDecode of parts) {
        const { part, keys } = toDecode;
        const current = step++;
        if (current < from) continue;
        if (current > from && this.#monotonicMs() - openedMs > sliceMs) return end({ next: current });
        const frame = findFrame(record, toDecode);
        if (frame === undefined) continue;
        const decoder = this.#decoders.get(keys.get(frame.schemaId)!);
        if (decoder === undefined) return end({ next: current, missing: frame.schemaId });
        progress[0] = current;
        const problem = decode(decoder, part, frame);
        if (problem !== undefined) violations.add(part, record.offset, problem);
      }
    return end();
  }

  #load(key: number, source: TypedSource | string): void {
    if (this.#decoders.has(key)) return;
    const length =
      typeof source === 'string'
        ? source.length
        : source.references.reduce((sum, { text }) => sum + text.length, source.text.length);
    if (
      this.#decoders.size >= MAX_CACHED_SCHEMAS ||
      this.#cachedCharacters + length > MAX_CACHED_CHARACTERS
    ) {
      this.#decoders.clear();
      this.#cachedCharacters = 0;
    }
    this.#cachedCharacters += length;
    try {
      this.#decoders.set(key, typeof source === 'string' ? source : createDecoder(source));
    } catch (error) {
      this.#decoders.set(key, (error as Error).message);
    }
  }
}

function createDecoder(source: TypedSource): Decoder {
  if (source.type === 'JSON') {
    // The JSON codec uses the same validator. It also converts the value for connectors, which can fail for
    // valid JSON.
    const validate = createJsonValidator(source);
    return (body) => {
      if (peekSchemaId(body) !== undefined) throw new Error('Expected plain JSON, but found a schema id.');
      validate(decodeUtf8(body));
    };
  }
  const codec = (
    source.type === 'AVRO' ? avroFormat() : protobufFormat({ guessesMessage: true })
  ).createCodec(source);
  return (body) => codec.read(body);
}

type Frame = ReturnType<typeof readFrame>;

function findFrame(record: RecordCursor, { part, keys, plainId }: PartToDecode): Frame | undefined {
  const bytes = record[part];
  if (bytes === null) return undefined;
  if (plainId !== undefined) return { schemaId: plainId, body: bytes };
  const header = record.findHeader(HEADER_KEYS[part]);
  const schemaId = peekSchemaId(header ?? bytes);
  return schemaId !== undefined && keys.has(schemaId) ? readFrame(bytes, header) : undefined;
}

function decode(decoder: Decoder, part: RecordPart, { schemaId, body }: Frame): Problem | undefined {
  let reason: Problem['reason'];
  let message: string;
  if (typeof decoder === 'string') {
    reason = 'unusable_schema';
    message = `The ${part} has ${describeId(schemaId)}, which the broker cannot use. ${decoder}`;
  } else if (body.length > MAX_PAYLOAD_BYTES) {
    reason = 'limit_exceeded';
    message = `The ${part} has ${body.length} bytes, and payload validation allows ${MAX_PAYLOAD_BYTES}.`;
  } else
    try {
      decoder(body);
      return undefined;
    } catch (error) {
      reason = 'invalid_payload';
      message = `The ${part} does not match ${describeId(schemaId)}. ${(error as Error).message}`;
    }
  return { level: 'payload', reason, schemaId, message };
}
