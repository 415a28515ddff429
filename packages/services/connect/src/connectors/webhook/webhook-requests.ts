// Converts records to the URLs and bodies of webhook requests.
//
// Invariants:
// - A request body preserves values exactly, including every digit of a number.
// - Record data is percent-encoded in a URL, so it cannot change the host or escape the configured path.

import { READABLE, stringifyJson, toPayload } from '@moldau/schemas/data/payload';
import { getField, isPlainObject } from '@moldau/schemas/data/schema';
import { RecordError } from '../../api/connector.ts';
import type { SinkRecord } from '../../api/writer-api.ts';
import { javaReplace } from '../../transforms/java-pattern.ts';
import { batchSize, replacements, type WebhookConfig } from './webhook-config.ts';

/** One record's part of a request. */
export interface Message {
  readonly record: SinkRecord;
  readonly method: string;
  readonly url: string;
  readonly batchKey: string;
  /** The encoded record value. Undefined for a DELETE request. */
  readonly body: Uint8Array | undefined;
}

const PLACEHOLDER = /\$\{([^}]+)\}/g;

/** Common servers reject a longer request line, and some of them just close the connection. */
const MAX_URL_LENGTH = 8000;

export class WebhookRequests {
  /** The configured URL, which can have placeholders. */
  readonly url: string;
  readonly #config: WebhookConfig;
  readonly #replacements: NonNullable<ReturnType<typeof replacements>>;
  readonly #framing: readonly [prefix: Buffer, separator: Buffer, suffix: Buffer];

  constructor(config: WebhookConfig) {
    this.url = (config['http.url'] ?? config['http.api.url'])!;
    this.#config = config;
    this.#replacements = replacements(config)!;
    let framing = ['', '', ''];
    if (config['request.body.format'] === 'json') {
      if (config['batch.json.as.array']) framing = ['[', ',', ']'];
    } else if (config['batching.enabled'])
      framing = [config['batch.prefix'], config['batch.separator'], config['batch.suffix']];
    this.#framing = framing.map((text) => Buffer.from(text)) as [Buffer, Buffer, Buffer];
  }

  /** Whether the URL depends on the record. */
  get isTemplate(): boolean {
    return this.url.includes('${');
  }

  /**
   * Converts a record to its part of a request.
   *
   * @throws RecordError or DataError if the URL or the body cannot be built from the record
   */
  toMessage(record: SinkRecord): Message {
    const deletes = record.value === null && this.#config['behavior.on.null.values'] === 'delete';
    const url = this.url.replaceAll(PLACEHOLDER, (_, name: string) =>
      urlPart(name, placeholderValue(name, record)),
    );
    if (this.isTemplate && url.length > MAX_URL_LENGTH)
      throw new RecordError(`The record's values are too long for a URL of ${MAX_URL_LENGTH} characters.`);
    return {
      record,
      method: deletes ? 'DELETE' : this.#config['request.method'],
      url,
      batchKey: this.#config['batch.key.pattern'].replaceAll(
        PLACEHOLDER,
        (_, name: string) => placeholderValue(name, record) ?? '',
      ),
      body: deletes ? undefined : this.#encode(record),
    };
  }

  /**
   * Groups messages into batches. Each batch is sent as one request. Only consecutive messages are grouped,
   * which preserves the order of the records.
   */
  toBatches(messages: readonly Message[]): readonly (readonly Message[])[] {
    const batches: Message[][] = [];
    for (const message of messages) {
      const batch = batches.at(-1);
      const first = batch?.[0];
      const fits =
        first?.body !== undefined &&
        message.body !== undefined &&
        first.url === message.url &&
        first.batchKey === message.batchKey &&
        batch!.length < batchSize(this.#config);
      if (fits) batch!.push(message);
      else batches.push([message]);
    }
    return batches;
  }

  /** Returns the request body for a batch, or null for a DELETE request. */
  body(batch: readonly Message[]): Buffer<ArrayBuffer> | null {
    if (batch[0]!.body === undefined) return null;
    const [prefix, separator, suffix] = this.#framing;
    return Buffer.concat([
      ...batch.flatMap(({ body }, index) => [index === 0 ? prefix : separator, body!]),
      suffix,
    ]);
  }

  #encode({ value, valueSchema }: SinkRecord): Uint8Array {
    const raw = this.#config['request.body.format'] === 'string';
    if (raw && value instanceof Uint8Array) {
      if (this.#replacements.length > 0)
        throw new RecordError('"regex.patterns" cannot be applied to bytes.');
      return value;
    }
    let text =
      raw && typeof value === 'string'
        ? value
        : stringifyJson(value, value === null ? undefined : valueSchema);
    // The patterns are global, so this replaces every match.
    for (const [pattern, replacement] of this.#replacements) text = javaReplace(text, pattern, replacement);
    if (!text.isWellFormed())
      throw new RecordError('The value has an unpaired surrogate, which UTF-8 cannot encode.');
    return Buffer.from(text);
  }
}

function placeholderValue(
  name: string,
  { topic, key, keySchema, value, valueSchema }: SinkRecord,
): string | undefined {
  if (name === 'topic') return topic;
  const [data, schema] = name === 'key' ? [key, keySchema] : [value, valueSchema];
  let found = data === null ? null : toPayload(schema, data, READABLE);
  if (name !== 'key')
    for (const step of name.split('.')) found = isPlainObject(found) ? getField(found, step) : undefined;
  if (found === null || found === undefined) return undefined;
  return typeof found === 'string' ? found : JSON.stringify(found);
}

function urlPart(name: string, text: string | undefined): string {
  // Reject "." and "..", because URL parsers resolve dot segments even if they are percent-encoded.
  if (text === undefined || ['', '.', '..'].includes(text) || !text.isWellFormed())
    throw new RecordError(`The record has no valid value for \${${name}} in the URL.`);
  return encodeURIComponent(text);
}
