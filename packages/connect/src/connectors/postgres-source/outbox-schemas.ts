// Adds the schema ids to the outbox events that an application has written while its registry was down.
//
// Any user of the database can write such an event, so its URL and its subject are not trusted.
//
// Invariants:
// - Requests go only to the configured registry, or else to a registry's path on the host of a broker.
// - A schema is registered only under a subject that is named after the event's topic.

import { lacksId, type OutboxMessage, type OutboxPart } from '@moldau/client/outbox-message';
import type { BytesWithoutId } from '@moldau/client/serde';
import { RegistryClient, RegistryError } from '@moldau/schemas/client/registry-client';
import { writeFrame } from '@moldau/schemas/client/wire-format';
import { hash } from 'node:crypto';
import { ConnectorFailure, RetriableError } from '../../connector.ts';
import type { SourceRecord } from '../../source/source-api.ts';

const MAX_CACHED_IDS = 1000;
const BROKER_PATH = /^(?:\/schema-registry)?(?:\/contexts\/\.?[\w-]+)?\/?$/;
const LOOPBACK = /^(?:localhost|127\.0\.0\.1|::1)$/;
const ADVICE =
  'Set "outbox.schema.registry.url" to the registry of the application, with any user and password.';

export type CompletedEvent =
  | { readonly ok: true; readonly record: SourceRecord }
  | { readonly ok: false; readonly reason: string };

export class OutboxSchemas {
  readonly #configuredUrl: string | undefined;
  readonly #brokerHosts: ReadonlySet<string>;
  /** By the hash of the request. A failover that loses an id also ends the session, and thus this cache. */
  readonly #ids = new Map<string, number>();

  constructor(configuredUrl: string | undefined, brokerHosts: readonly string[]) {
    this.#configuredUrl = configuredUrl;
    this.#brokerHosts = new Set(brokerHosts.map(normalizeHost));
  }

  /**
   * Returns the record to publish, or why the registry rejects its schema.
   *
   * @throws RetriableError if the registry is unavailable, or ConnectorFailure if the source cannot use it
   */
  async complete(message: OutboxMessage): Promise<CompletedEvent> {
    try {
      const key = await this.#addId(message.topic, message.key);
      const value = await this.#addId(message.topic, message.value);
      return { ok: true, record: { ...message, key, value, isSerialized: true } };
    } catch (cause) {
      if (!(cause instanceof RegistryError)) throw cause;
      const reason = `The source cannot get the schema id of an outbox event for ${message.topic}: ${cause.message}.`;
      if (cause.code === 'UNAVAILABLE') throw new RetriableError(reason, { cause });
      if (cause.code === 'ACCESS_DENIED' || cause.code === 'UNEXPECTED_RESPONSE')
        throw new ConnectorFailure(`${reason} ${ADVICE}`, { cause });
      return { ok: false, reason };
    }
  }

  async #addId(topic: string, part: OutboxPart): Promise<Uint8Array | null> {
    if (!lacksId(part)) return part;
    const { body, ...request } = part;
    const cacheKey = hash('sha256', JSON.stringify(request));
    const id = this.#ids.get(cacheKey) ?? (await this.#findId(topic, part));
    if (this.#ids.size === MAX_CACHED_IDS) this.#ids.clear();
    this.#ids.set(cacheKey, id);
    return writeFrame(id, body);
  }

  async #findId(topic: string, part: BytesWithoutId): Promise<number> {
    const { subject, schema, schemaType, normalize } = part;
    const client = new RegistryClient({ url: this.#configuredUrl ?? this.#requireBrokerUrl(part.registry) });
    const request = [subject, { schema, schemaType }, { normalize }] as const;
    const registers = part.autoRegister && [`${topic}-key`, `${topic}-value`].includes(subject);
    const { id } = await (registers ? client.register(...request) : client.lookup(...request));
    return id;
  }

  #requireBrokerUrl(text: string): string {
    const url = URL.parse(text);
    if (
      url !== null &&
      /^https?:$/.test(url.protocol) &&
      this.#brokerHosts.has(normalizeHost(url.hostname)) &&
      BROKER_PATH.test(url.pathname)
    )
      return url.origin + url.pathname;
    throw new ConnectorFailure(
      `An outbox event needs a schema id from ${JSON.stringify(text.slice(0, 200))}, which is not the registry of a broker. ${ADVICE}`,
    );
  }
}

function normalizeHost(host: string): string {
  return host.toLowerCase().replaceAll(/[[\]]/g, '').replace(LOOPBACK, 'localhost');
}
