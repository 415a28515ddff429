// Adds the schema ids to the outbox events that an application has written while its registry was down.
//
// Any user of the database can write such an event, so its URL, its subject and its schema are not trusted.
//
// Invariants:
// - Requests go only to the configured registry, a converter's registry, or the one that brokers advertise.
// - An event delays the source for a limited time, and causes no failure here.
// - An event whose schema has an encryption rule gets no id.
// - A schema is registered only under a subject that is named after the event's topic, and at a limited rate.

import {
  type CompleteMessage,
  lacksId,
  type OutboxMessage,
  type OutboxPart,
} from '@moldau/client/outbox-message';
import type { BytesWithoutId } from '@moldau/client/serde';
import { RetriableError, type SourceTransactions } from '@moldau/connect/toolkit';
import { parseHttpUrl } from '@moldau/primitives';
import { LOOPBACK_HOST } from '@moldau/schemas/client/advertised-urls';
import { rejectEncryptionRules } from '@moldau/schemas/client/encryption-rules';
import type { Clock } from '@moldau/runtime';
import { RegistryClient, RegistryError, type SchemaVersion } from '@moldau/schemas/client/registry-client';
import { writeFrame } from '@moldau/schemas/client/wire-format';
import { hash } from 'node:crypto';

const MAX_CACHED_IDS = 1000;
/** Only Moldau's built-in registry has this path by default. */
const BUILT_IN_PATH = '/schema-registry';
/** The total time for which the source waits for a registry while the brokers are available. */
const MAX_WAIT_MS = 5 * 60_000;
/** Each attempt needs a new session, and thus the brokers. A longer interval is usually their outage. */
const MAX_COUNTED_INTERVAL_MS = 30_000;
const FORGET_WAIT_AFTER_MS = 30 * 60_000;
const DAY_MS = 24 * 60 * 60_000;
const MAX_CHARS_PER_DAY = 2_000_000;
/** A shorter schema counts as this long, which limits the number of schemas. */
const MIN_SCHEMA_CHARS = 2000;
const ADVICE =
  'Set "outbox.schema.registry.url" to the registry of the application, with any user and password.';

export type CompletedEvent =
  | { readonly ok: true; readonly record: CompleteMessage }
  | { readonly ok: false; readonly reason: string; readonly isSecret?: true };

type FoundSchema = Pick<SchemaVersion, 'id' | 'ruleSet'>;
type KnownAddresses = Pick<SourceTransactions, 'findClusterRegistry' | 'registries'>;

/** It outlives the source's sessions, so that a retry does not reset its limits. */
export class OutboxSchemas {
  readonly #configured: RegistryClient | undefined;
  readonly #clock: Pick<Clock, 'monotonic'>;
  /** By the hash of the request. */
  readonly #ids = new Map<string, number>();
  #known!: KnownAddresses;
  #cluster: ReturnType<KnownAddresses['findClusterRegistry']> | undefined;
  #wait: { readonly request: string; readonly failedAtMs: number; readonly totalMs: number } | undefined;
  #day = { startMs: -Infinity, registeredChars: 0 };

  constructor(configuredUrl: string | undefined, clock: Pick<Clock, 'monotonic'>) {
    this.#configured = configuredUrl === undefined ? undefined : new RegistryClient({ url: configuredUrl });
    this.#clock = clock;
  }

  /** Forgets the ids, because a failover that loses an id also ends the session. */
  startSession(known: KnownAddresses): void {
    this.#known = known;
    this.#cluster = undefined;
    this.#ids.clear();
  }

  /**
   * Returns the record to publish, or why the event has no schema id.
   *
   * @throws RetriableError if the registry is unavailable, and the source can still wait for it
   */
  async complete(message: OutboxMessage): Promise<CompletedEvent> {
    try {
      const key = await this.#addId(message.topic, message.key);
      const value = await this.#addId(message.topic, message.value);
      return { ok: true, record: { ...message, key, value } };
    } catch (cause) {
      if (cause instanceof EncryptionRuleError) return { ok: false, reason: cause.message, isSecret: true };
      if (!(cause instanceof RegistryError)) throw cause;
      const reason = describeFailure(message.topic, cause);
      const isSchemaFault = ['NOT_FOUND', 'INCOMPATIBLE', 'REJECTED'].includes(cause.code);
      return { ok: false, reason: isSchemaFault ? reason : `${reason} ${ADVICE}` };
    }
  }

  async #addId(topic: string, part: OutboxPart): Promise<Uint8Array | null> {
    if (!lacksId(part)) return part;
    const { body, ...fields } = part;
    const request = hash('sha256', JSON.stringify(fields));
    try {
      const id = this.#ids.get(request) ?? toPlainId(part.subject, await this.#findSchema(topic, part));
      if (this.#wait?.request === request) this.#wait = undefined;
      if (this.#ids.size === MAX_CACHED_IDS) this.#ids.clear();
      this.#ids.set(request, id);
      return writeFrame(id, body);
    } catch (cause) {
      if (cause instanceof RegistryError && cause.retriable) this.#cluster = undefined;
      if (cause instanceof RegistryError && cause.retriable && this.#countWait(request) < MAX_WAIT_MS)
        throw new RetriableError(describeFailure(topic, cause), { cause });
      throw cause;
    }
  }

  /** Returns the time waited so far. All events share it, so that more events cause no longer wait. */
  #countWait(request: string): number {
    const failedAtMs = this.#clock.monotonic();
    const last = this.#wait;
    const totalMs =
      last === undefined || failedAtMs - last.failedAtMs > FORGET_WAIT_AFTER_MS
        ? 0
        : last.totalMs + Math.min(failedAtMs - last.failedAtMs, MAX_COUNTED_INTERVAL_MS);
    this.#wait = { request, failedAtMs, totalMs };
    return totalMs;
  }

  async #findSchema(topic: string, part: BytesWithoutId): Promise<FoundSchema> {
    const { subject, schema, schemaType, normalize } = part;
    const { client, isAssumed } = await this.#chooseRegistry(part.registry);
    const request = [subject, { schema, schemaType }, { normalize }] as const;
    const registers = part.autoRegister && [`${topic}-key`, `${topic}-value`].includes(subject);
    try {
      return await client.lookup(...request);
    } catch (error) {
      if (!(registers && error instanceof RegistryError && error.code === 'NOT_FOUND')) throw error;
    }
    if (isAssumed) throw toUnknownRegistryError(part.registry);
    const nowMs = this.#clock.monotonic();
    if (nowMs - this.#day.startMs >= DAY_MS) this.#day = { startMs: nowMs, registeredChars: 0 };
    const chars = Math.max(schema.length, MIN_SCHEMA_CHARS);
    if (this.#day.registeredChars + chars > MAX_CHARS_PER_DAY)
      throw new RegistryError(
        'REJECTED',
        `The source has reached its daily limit of new schemas. Register the schema under ${subject}`,
      );
    const registered = await client.register(...request);
    this.#day.registeredChars += chars;
    return registered;
  }

  /**
   * An id from another registry than the application's would name another schema. A proxy or a container can
   * give the cluster's registry another address. That is assumed only if the subject already has the schema.
   */
  async #chooseRegistry(
    text: string,
  ): Promise<{ readonly client: Pick<RegistryClient, 'lookup' | 'register'>; readonly isAssumed: boolean }> {
    if (this.#configured !== undefined) return { client: this.#configured, isAssumed: false };
    const address = normalizeUrl(text);
    if (address === undefined) throw toUnknownRegistryError(text);
    const isSame = (url: string): boolean => normalizeUrl(url) === address;
    const ofConverter = this.#known.registries.find(({ urls }) => urls.some(isSame));
    if (ofConverter !== undefined) return { client: ofConverter.client, isAssumed: false };
    const cluster = await (this.#cluster ??= this.#known.findClusterRegistry());
    const isAssumed = !cluster.urls.some(isSame);
    if (isAssumed && !address.endsWith(BUILT_IN_PATH)) throw toUnknownRegistryError(text);
    return { client: await cluster.connect(), isAssumed };
  }
}

class EncryptionRuleError extends Error {}

/** @throws EncryptionRuleError */
function toPlainId(subject: string, found: FoundSchema): number {
  try {
    rejectEncryptionRules(found);
  } catch (cause) {
    throw new EncryptionRuleError(`It has the schema ${found.id} of ${subject}. ${(cause as Error).message}`);
  }
  return found.id;
}

function toUnknownRegistryError(url: string): RegistryError {
  return new RegistryError(
    'REJECTED',
    `The source does not know the registry ${JSON.stringify(url.slice(0, 200))}. ${ADVICE.slice(0, -1)}`,
  );
}

function describeFailure(topic: string, { message }: RegistryError): string {
  return `The source cannot get the schema id of an outbox event for ${topic}: ${message}.`;
}

function normalizeUrl(text: string): string | undefined {
  const url = parseHttpUrl(text);
  if (url === undefined) return undefined;
  const host = url.hostname.replace(LOOPBACK_HOST, 'localhost');
  return `${url.protocol}//${host}:${url.port}${url.pathname.replace(/\/$/, '')}`;
}
