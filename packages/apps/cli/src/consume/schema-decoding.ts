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
import { RecordDecoder } from '@moldau/schemas/client/record-decoder';
import {
  type RegistryClient,
  RegistryError,
  type ResolvedSchema,
} from '@moldau/schemas/client/registry-client';
import { createSchemaDecoder } from '@moldau/schemas/client/schema-decoder';
import { type RecordPart, SCHEMA_ID_HEADERS, type SchemaId } from '@moldau/schemas/client/wire-format';
import type { CommandContext } from '../command/client-command.ts';
import { CommandFailure } from '../command/command-failure.ts';
import { EXIT } from '../command/exit-code.ts';
import type { DecodedRecord } from '../record-lines/template.ts';

const RETRY_INTERVAL_MS = 1000;

/** Returns the value of a record's last header with this name. */
type HeaderLookup = (name: string) => Uint8Array | null | undefined;

export class SchemaDecoding {
  readonly #context: CommandContext;
  readonly #registry: RegistryClient;
  readonly #parts: readonly RecordPart[];
  readonly #skipsBadRecords: boolean;
  #decoder = this.#createDecoder();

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
      const idHeader = header(SCHEMA_ID_HEADERS[part]);
      if (this.#decoder.isFull) this.#decoder = this.#createDecoder();
      const loading = this.#decoder.prepare(bytes, idHeader);
      if (loading !== undefined) await loading;
      try {
        const { format, json } = this.#decoder.toJson(bytes, idHeader);
        texts[part] = Buffer.from(format === 'json' ? JSON.stringify(parseExactJson(json)) : json);
      } catch (error) {
        return this.#reject(record, part, error as Error);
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

  #createDecoder(): RecordDecoder {
    return new RecordDecoder(async (id) => createSchemaDecoder(await this.#fetchSchema(id)));
  }

  async #fetchSchema(id: SchemaId): Promise<ResolvedSchema> {
    const { signal, connection } = this.#context;
    const deadline = performance.now() + connection.timeout;
    for (let attempt = 0; ; attempt++)
      try {
        return await this.#registry.resolveId(id);
      } catch (error) {
        signal.throwIfAborted();
        const isRetriable = error instanceof RegistryError && error.retriable;
        if (!isRetriable || performance.now() + RETRY_INTERVAL_MS >= deadline) throw error;
        if (attempt === 0)
          this.#context.note(`Retrying, press Ctrl-C to stop: ${escapeControlChars(error.message)}`);
        await pause(RETRY_INTERVAL_MS, undefined, { signal });
      }
  }
}
