// Checks a record against the limits of its topic before it joins a transaction. In the commit, the broker's
// rejection would fail the whole transaction, and would do so again after every restart.

import { MAX_RECORD_HEADERS } from '@moldau/client/records';
import type { Output } from '../topology/node.ts';

/** Durations are in ms. */
export interface RecordLimits {
  readonly maxBytes: number;
  /** The option or config that sets `maxBytes`. */
  readonly maxBytesName: string;
  readonly needsKey: boolean;
  /** How far a timestamp can be before and after the wall clock. */
  readonly maxAge: number;
  readonly maxLead: number;
}

/** The heap that a buffered record takes, without its key and value. A header takes about as much. */
export const RECORD_BYTES = 150;
/** The framing of a batch with one record, and of one header. */
const BATCH_BYTES = 128;
const HEADER_BYTES = 8;
/** Covers the time until the commit, and the skew of the broker's clock. */
const MAX_TIME_MARGIN_MS = 60_000;

/** @param configs the topic's configs, as far as they are known */
export function toRecordLimits(
  maxRecordBytes: number,
  configs?: ReadonlyMap<string, { readonly value: string | null }>,
): RecordLimits {
  const text = (name: string): string | undefined => configs?.get(name)?.value ?? undefined;
  const topicBytes = Number(text('max.message.bytes') ?? Infinity) - BATCH_BYTES;
  const time = (name: string): number => {
    const ms = Number(
      text(`message.timestamp.${name}.max.ms`) ?? text('message.timestamp.difference.max.ms') ?? Infinity,
    );
    return text('message.timestamp.type') === 'LogAppendTime'
      ? Infinity
      : ms - Math.min(MAX_TIME_MARGIN_MS, ms / 10);
  };
  return {
    maxBytes: Math.min(maxRecordBytes, topicBytes),
    maxBytesName: topicBytes < maxRecordBytes ? "the topic's max.message.bytes" : '`maxRecordBytes`',
    needsKey: text('cleanup.policy')?.includes('compact') === true,
    maxAge: time('before'),
    maxLead: time('after'),
  };
}

/**
 * Returns the memory that the record takes.
 *
 * @throws RangeError if the topic would reject the record
 */
export function checkOutput(topic: string, output: Output, limits: RecordLimits, now: number): number {
  const { key, timestamp = now } = output;
  if (key === null && limits.needsKey)
    throw new RangeError(`a record for the compacted topic ${topic} has no key`);
  if (timestamp < now - limits.maxAge || timestamp > now + limits.maxLead) {
    const config = `message.timestamp.${timestamp < now ? 'before' : 'after'}.max.ms`;
    throw new RangeError(`the timestamp ${timestamp} exceeds ${config} of the topic ${topic}`);
  }
  checkSize(topic, output, limits);
  const bytes = memoryOf(output);
  // Each header adds RECORD_BYTES, so the headers of a smaller record need no count.
  if (bytes > MAX_RECORD_HEADERS * RECORD_BYTES && [...(output.headers ?? [])].length > MAX_RECORD_HEADERS)
    throw new RangeError(`a record for ${topic} has more than ${MAX_RECORD_HEADERS} headers`);
  return bytes;
}

/** @throws RangeError if the record, with `extraBytes` more, is too large */
export function checkSize(target: string, output: Output, limits: RecordLimits, extraBytes = 0): void {
  // A code unit takes at most three bytes, and the memory of a header exceeds its framing.
  if (3 * (memoryOf(output) - RECORD_BYTES) + extraBytes <= limits.maxBytes) return;
  const bytes = sizeOf(output) + extraBytes;
  if (bytes > limits.maxBytes)
    throw new RangeError(
      `a record for ${target} has ${bytes} bytes, and ${limits.maxBytesName} allows ${limits.maxBytes}`,
    );
}

export function memoryOf({ key, value, headers }: Output): number {
  let bytes = RECORD_BYTES + (key?.length ?? 0) + (value?.length ?? 0);
  if (headers !== undefined)
    for (const [name, content] of headers) bytes += RECORD_BYTES + name.length + (content?.length ?? 0);
  return bytes;
}

function sizeOf({ key, value, headers = [] }: Output): number {
  let bytes = Buffer.byteLength(key ?? '') + Buffer.byteLength(value ?? '');
  for (const [name, content] of headers)
    bytes += HEADER_BYTES + Buffer.byteLength(name) + Buffer.byteLength(content ?? '');
  return bytes;
}
