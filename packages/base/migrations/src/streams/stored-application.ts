// What the migration of a stream application needs from the brokers and from the instance that runs it.
//
// Invariant: every call rejects when the instance closes.

import type { Clock } from '@moldau/runtime';

export interface StoredApplication {
  readonly id: string;
  /** The changelogs and repartition topics of the topology that is starting. */
  readonly neededTopics: readonly string[];
  readonly codec: Codec;
  readonly clock: Clock;
  readonly logger: Record<'info' | 'warn', (fields: LogFields, message: string) => void>;
  readonly signal: AbortSignal;
  /** Omits the topics that do not exist. */
  describeTopics(names: readonly string[]): Promise<ReadonlyMap<string, TopicInfo>>;
  /** Creates the internal topics that do not exist yet. */
  createTopics(topics: readonly { readonly topic: string; readonly partitions: number }[]): Promise<void>;
  /** Ignores the topics that do not exist. */
  deleteTopics(names: readonly string[]): Promise<void>;
  /** Returns the high watermark. */
  listEnd(place: Place): Promise<number>;
  /**
   * Yields the committed records up to the high watermark, so it waits for open transactions.
   *
   * @param offset default: the start of the log
   */
  read(place: Place, offset?: number): AsyncIterable<readonly StoredRecord[]>;
  /** Counts the members of the application's group. */
  countInstances(): Promise<number>;
  readGroupOffsets(): Promise<readonly GroupOffset[]>;
  /** Fences every earlier writer of the application, and aborts its transaction. */
  openWriter(): Promise<Writer>;
  /** Whether a later attempt can succeed. That includes the error of a fenced writer. */
  isTransient(error: unknown): boolean;
  /** Says why the instance cannot start, or that it makes progress again. */
  reportWaiting(reason: string | undefined): void;
  createError(code: 'INCOMPATIBLE_CHANGE' | 'DATA_LOST', message: string): Error;
}

type LogFields = { readonly event: string } & Readonly<Record<string, unknown>>;

export interface Writer extends AsyncDisposable {
  /**
   * Writes the records in one transaction.
   *
   * @param beforeCommit runs when the brokers have the records, and returns the group's new offsets
   */
  commit(records: readonly NewRecord[], beforeCommit?: () => Promise<readonly NewOffset[]>): Promise<void>;
}

/** The encodings of keys and values, which both formats share. Each function can throw. */
export interface Codec {
  decodeKey(text: string): unknown;
  encodeRowKey(key: unknown): string;
  decodeAsStored(text: string): unknown;
}

export interface TopicInfo {
  readonly id: string | undefined;
  readonly partitions: number;
}

export interface Place {
  readonly topic: string;
  readonly partition: number;
}

export interface RecordContent {
  readonly key: Uint8Array | null;
  readonly value: Uint8Array | null;
  readonly timestamp?: number;
  readonly headers?: readonly (readonly [string, Uint8Array | null])[];
}

export interface StoredRecord extends Required<RecordContent> {
  readonly offset: number;
}

export type NewRecord = Place & RecordContent;

export interface GroupOffset extends Place {
  readonly offset: number;
  readonly metadata: string;
}

export interface NewOffset extends Place {
  readonly offset: number;
  readonly metadata: object;
}

/** Returns an empty string for a missing key or value. */
export function toText(bytes: Uint8Array | null): string {
  return bytes === null ? '' : Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length).toString();
}

/** Returns undefined unless the text is a JSON object for which `isValid` returns true. It may throw. */
export function parseIfValid<T>(text: string, isValid: (parsed: T) => boolean): T | undefined {
  try {
    const parsed = JSON.parse(text) as T;
    return isValid(parsed) ? parsed : undefined;
  } catch {
    return undefined;
  }
}
