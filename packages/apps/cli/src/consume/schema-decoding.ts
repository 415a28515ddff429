// Replaces the keys and values of `moldau consume --decode` with their JSON text, before filters and
// templates see them.
//
// Invariants:
// - Numbers keep all their digits, and the text of a value is one line.
// - Only a problem of the record or its schema rejects a record. An unavailable registry is retried until
//   --timeout and then fails the command, so --skip-bad-records never skips a valid record.

import { setTimeout as pause } from 'node:timers/promises';
import { parseExactJson, type RecordBytes } from '@moldau/client/record-lines';
import { escapeControlChars } from '@moldau/primitives';
import { loadDecoder, type RecordDecoder } from '@moldau/schemas/client/record-decoder';
import { type RegistryClient, RegistryError } from '@moldau/schemas/client/registry-client';
import {
  readFrame,
  type RecordPart,
  SCHEMA_ID_HEADERS,
  type SchemaId,
  writeFrame,
} from '@moldau/schemas/client/wire-format';
import type { CommandContext } from '../command/client-command.ts';
import { CommandFailure } from '../command/command-failure.ts';
import { EXIT } from '../command/exit-code.ts';
import type { DecodedRecord } from '../record-lines/template.ts';

const MAX_CACHED_SCHEMAS = 1000;
const RETRY_INTERVAL_MS = 1000;

/** Returns the value of a record's last header with this name. */
type HeaderLookup = (name: string) => Uint8Array | null | undefined;

export class SchemaDecoder {
  readonly #context: CommandContext;
  readonly #registry: RegistryClient;
  readonly #parts: readonly RecordPart[];
  readonly #skipsBadRecords: boolean;
  /** An error is cached for a schema that is unknown or unusable. */
  readonly #decoders = new Map<SchemaId, RecordDecoder | Error>();

  constructor(
    context: CommandContext,
    registry: RegistryClient,
    parts: readonly RecordPart[],
    skipsBadRecords: boolean,
  ) {
    this.#context = context;
    this.#registry = registry;
    this.#parts = parts;
    this.#skipsBadRecords = skipsBadRecords;
  }

  /**
   * Returns undefined if the record is skipped.
   * @throws CommandFailure, or RegistryError
   */
  async decode(record: RecordBytes, header: HeaderLookup): Promise<DecodedRecord | undefined> {
    const texts: Partial<Record<RecordPart, Buffer>> = {};
    for (const part of this.#parts) {
      const bytes = record[part];
      if (bytes === null) continue;
      const reject = (error: unknown): undefined => this.#reject(record, part, error as Error);
      let frame: ReturnType<typeof readFrame>;
      try {
        frame = readFrame(bytes, header(SCHEMA_ID_HEADERS[part]));
      } catch (error) {
        return reject(error);
      }
      const decoder = this.#decoders.get(frame.schemaId) ?? (await this.#load(frame.schemaId));
      if (decoder instanceof Error) return reject(decoder);
      try {
        const text = decoder.decode(writeFrame(frame.schemaId, frame.body));
        texts[part] = Buffer.from(decoder.format === 'json' ? JSON.stringify(parseExactJson(text)) : text);
      } catch (error) {
        return reject(error);
      }
    }
    const { topic, partition, offset, timestamp } = record;
    return {
      topic,
      partition,
      offset,
      timestamp,
      key: texts.key ?? record.key,
      value: texts.value ?? record.value,
      get headers() {
        return record.headers;
      },
      stored: record,
    };
  }

  #reject({ topic, partition, offset }: RecordBytes, part: RecordPart, error: Error): undefined {
    const failure = new CommandFailure(
      EXIT.failed,
      `Cannot decode the ${part} at offset ${offset} of ${topic}-${partition}. ${error.message}`,
      this.#skipsBadRecords ? undefined : 'Use --skip-bad-records to skip such records.',
    );
    if (!this.#skipsBadRecords) throw failure;
    this.#context.reportError(failure);
    return undefined;
  }

  async #load(id: SchemaId): Promise<RecordDecoder | Error> {
    const { signal, connection } = this.#context;
    const deadline = performance.now() + connection.timeout;
    let result: RecordDecoder | Error | undefined;
    for (let attempt = 0; result === undefined; attempt++)
      try {
        result = await loadDecoder(this.#registry, id);
      } catch (error) {
        signal.throwIfAborted();
        if (!(error instanceof RegistryError))
          result = new Error(`Schema ${id} is unusable. ${(error as Error).message}`);
        else if (error.code === 'NOT_FOUND' || error.code === 'REJECTED')
          result = new Error(`The registry reports: ${error.detail}`);
        else if (!error.retriable || performance.now() + RETRY_INTERVAL_MS >= deadline) throw error;
        else {
          if (attempt === 0)
            this.#context.note(`Retrying, press Ctrl-C to stop: ${escapeControlChars(error.message)}`);
          await pause(RETRY_INTERVAL_MS, undefined, { signal });
        }
      }
    if (this.#decoders.size >= MAX_CACHED_SCHEMAS) this.#decoders.delete(this.#decoders.keys().next().value!);
    this.#decoders.set(id, result);
    return result;
  }
}
