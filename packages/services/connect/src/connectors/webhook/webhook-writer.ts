// Delivers records to an HTTP receiver, and classifies its responses. With the default configs:
//
//     2xx                                 delivered
//     400, 409, 412, 413, 414, 422        a record error
//     401, 408, 425, 429, 5xx, none       the receiver is unavailable: retried
//     any other, such as 302, 403, 404    retried, until a witness shows that the record is the cause
//
// Invariants:
// - Requests are sent in the order of the records. witnesses.ts has the one exception.
// - When a batch is retried, records whose outcome is known are not sent again, except as a witness.

import { createHash } from 'node:crypto';
import type { Clock } from '@moldau/runtime';
import { DataError } from '@moldau/schemas/data/data-error';
import { ConnectorFailure, RecordError, RetriableError, type SinkContext } from '../../api/connector.ts';
import type { SinkRecord, SinkWriter, WriteContext } from '../../api/writer-api.ts';
import { AccessError } from '../../toolkit/access-error.ts';
import { bisectBatch } from '../../toolkit/bisect-batch.ts';
import { exchange, type HttpEndpoint, type HttpResponse } from '../../toolkit/http-client.ts';
import { LookAheadError } from '../../toolkit/look-ahead-error.ts';
import { Witnesses } from './witnesses.ts';
import { type OAuthClient, signatureHeaders } from './webhook-auth.ts';
import type { WebhookConfig } from './webhook-config.ts';
import type { Message, WebhookRequests } from './webhook-requests.ts';

export interface WebhookWriterOptions extends Pick<SinkContext<never>, 'name' | 'produce' | 'logger'> {
  readonly config: WebhookConfig;
  readonly clock: Clock;
  readonly endpoint: HttpEndpoint;
  readonly requests: WebhookRequests;
  readonly oauth: OAuthClient | undefined;
}

/** What the requests of one write() share. */
interface Delivery {
  readonly messages: readonly Message[];
  readonly witnesses: Witnesses;
  readonly signal: AbortSignal;
}

/**
 * The retry limit for a status that can be permanent, such as 400, but is listed in `retry.on.status.codes`.
 * It applies if `max.retries` is not set, and equals Confluent's default.
 */
const DEFAULT_RECORD_RETRIES = 10;
/** The statuses that describe the content of a request. */
const RECORD_STATUSES: ReadonlySet<number> = new Set([400, 409, 412, 413, 414, 422]);

export class WebhookWriter implements SinkWriter {
  readonly #options: WebhookWriterOptions;
  /**
   * The outcome of each record: the response if it was delivered, the error if it was rejected, or null if it
   * was skipped.
   */
  readonly #outcomes = new WeakMap<SinkRecord, HttpResponse | Error | null>();
  readonly #reported = new WeakSet<SinkRecord>();
  /** The number of failed attempts of each request, keyed by its first record. */
  readonly #failedAttempts = new WeakMap<SinkRecord, number>();
  /** By the signal of the partition's assignment. */
  readonly #witnesses = new WeakMap<AbortSignal, Witnesses>();

  constructor(options: WebhookWriterOptions) {
    this.#options = options;
  }

  async write(records: readonly SinkRecord[], { reject, signal }: WriteContext): Promise<void> {
    const { requests, config, logger } = this.#options;
    const messages = records.flatMap((record) =>
      this.#outcomes.has(record) ? [] : (this.#toMessage(record) ?? []),
    );
    const witnesses = this.#witnesses.get(signal) ?? new Witnesses(requests.url);
    this.#witnesses.set(signal, witnesses);
    for (const batch of requests.toBatches(messages))
      await bisectBatch(
        batch,
        // A record of the batch can have been delivered as a witness.
        (part) => this.#deliver(this.#waiting(part), { messages, witnesses, signal }),
        ({ record }, error) => this.#outcomes.set(record, error as Error),
      );
    await Promise.all(records.map((record) => this.#report(record)));
    for (const record of records) {
      const outcome = this.#outcomes.get(record);
      if (!(outcome instanceof Error)) continue;
      if (config['behavior.on.error'] === 'fail') reject(record, outcome);
      else if (config['behavior.on.error'] === 'log') {
        const { topic, partition, offset } = record;
        logger.warn(
          { event: 'sink.records_skipped', topic, partition, offset, count: 1, reason: outcome.message },
          'records skipped',
        );
      }
    }
  }

  #toMessage(record: SinkRecord): Message | undefined {
    const { requests, config, logger } = this.#options;
    const nullBehavior = record.value === null ? config['behavior.on.null.values'] : undefined;
    try {
      if (nullBehavior === 'fail')
        throw new RecordError('The value is null. Set "behavior.on.null.values" to ignore or delete.');
      if (nullBehavior !== 'ignore' && nullBehavior !== 'log') return requests.toMessage(record);
      if (nullBehavior === 'log') {
        const { topic, partition, offset } = record;
        logger.info({ event: 'sink.tombstone_skipped', topic, partition, offset }, 'tombstone skipped');
      }
      this.#outcomes.set(record, null);
    } catch (error) {
      if (!(error instanceof RecordError || error instanceof DataError)) throw error;
      this.#outcomes.set(record, error);
    }
    return undefined;
  }

  /**
   * Sends one request. If it succeeds, stores the response as the outcome of each record in `batch`.
   *
   * @throws RecordError if the receiver rejects the records
   * @throws RetriableError if the request must be retried
   * @throws ConnectorFailure if the connector must stop
   */
  async #deliver(batch: readonly Message[], delivery: Delivery): Promise<void> {
    if (batch.length === 0) return;
    const { config } = this.#options;
    let response: HttpResponse | undefined;
    let failure: RetriableError;
    try {
      response = await this.#attempt(batch, delivery);
      if (this.#isAmbiguous(response)) response = await this.#examine(batch, response, delivery);
      const { status } = response;
      if (status < 300) return;
      if (status === 404 && batch[0]!.method === 'DELETE')
        return void this.#outcomes.set(batch[0]!.record, response);
      const message = this.#describe(response);
      if (status === 401) throw new RetriableError(`${message} If that lasts, check the credentials.`);
      const shouldRetry = config['retry.on.status.codes']?.(status) ?? isTransient(status);
      throw shouldRetry ? new RetriableError(message) : new DeliveryError(message, response);
    } catch (error) {
      if (!(error instanceof RetriableError)) throw error;
      // A partition that is set aside would send the delivered records of its batch again.
      failure = error instanceof AccessError ? new RetriableError(error.message) : error;
    }
    const { record } = batch[0]!;
    const failedAttempts = (this.#failedAttempts.get(record) ?? 0) + 1;
    this.#failedAttempts.set(record, failedAttempts);
    const transient = response === undefined || isTransient(response.status) || this.#isAmbiguous(response);
    if (failedAttempts <= (config['max.retries'] ?? (transient ? Infinity : DEFAULT_RECORD_RETRIES)))
      throw failure;
    if (!transient) throw new DeliveryError(failure.message, response);
    const message = `${failure.message} The request failed ${failedAttempts} times ("max.retries").`;
    if (config['behavior.on.error'] === 'fail') throw new ConnectorFailure(message, { cause: failure });
    for (const item of batch) this.#outcomes.set(item.record, new DeliveryError(message, response));
  }

  #waiting(messages: readonly Message[]): readonly Message[] {
    return messages.filter(({ record }) => !this.#outcomes.has(record));
  }

  /** Whether both a record and an outage can cause the response. A user's list of statuses decides that. */
  #isAmbiguous({ status }: HttpResponse): boolean {
    if (this.#options.config['retry.on.status.codes'] !== undefined) return false;
    return status >= 300 && !isTransient(status) && !RECORD_STATUSES.has(status);
  }

  /**
   * Returns the response to a refused record after the receiver has accepted a witness.
   *
   * @throws RetriableError or LookAheadError while the rejection can be an outage
   * @throws RecordError to split a request with several records
   */
  async #examine(
    batch: readonly Message[],
    rejection: HttpResponse,
    delivery: Delivery,
  ): Promise<HttpResponse> {
    const { config, endpoint } = this.#options;
    const { witnesses, messages } = delivery;
    const suspect = rejection.status === 403 ? 'the credentials' : `"${endpoint.configKey}"`;
    const outage = new RetriableError(`${this.#describe(rejection)} If that lasts, check ${suspect}.`);
    if (!witnesses.onRejected(batch, rejection.status)) throw outage;
    if (batch.length > 1) throw new DeliveryError(outage.message, rejection);
    const later = witnesses.findLaterWitness(this.#waiting(messages));
    const hasTriedAll = later === undefined || witnesses.count(later) > 0;
    for (const witness of [later && [later], witnesses.lastDelivered]) {
      if (witness === undefined) continue;
      const { status } = await this.#attempt(witness, delivery);
      // A receiver can reject a repeated request, for example with 409. It is there nevertheless.
      if (status >= 300 && !(witness[0] !== later && RECORD_STATUSES.has(status))) {
        witnesses.onRejected(witness, status);
        continue;
      }
      const response = await this.#attempt(batch, delivery);
      if (response.status === rejection.status) witnesses.onProven(rejection.status);
      else if (this.#isAmbiguous(response)) throw outage;
      return response;
    }
    // Nothing was delivered, so reading the partition again repeats nothing. It would renew `max.retries`.
    const looksAhead = hasTriedAll && (witnesses.lastDelivered ?? config['max.retries']) === undefined;
    throw looksAhead ? new LookAheadError(outage.message, { cause: outage }) : outage;
  }

  /** Sends a request, and stores a successful response as the outcome of its records. */
  async #attempt(batch: readonly Message[], { witnesses, signal }: Delivery): Promise<HttpResponse> {
    let response = await this.#send(batch, false, signal);
    // Some gateways respond to an expired token with 403.
    if ([401, 403].includes(response.status) && this.#options.oauth !== undefined)
      response = await this.#send(batch, true, signal);
    if (response.status >= 300) return response;
    for (const { record } of this.#waiting(batch)) this.#outcomes.set(record, response);
    witnesses.onDelivered(batch);
    return response;
  }

  async #send(batch: readonly Message[], refreshToken: boolean, signal: AbortSignal): Promise<HttpResponse> {
    const { config, requests, oauth, endpoint, clock } = this.#options;
    const { method, url } = batch[0]!;
    const body = requests.body(batch);
    const id = messageId(batch, body);
    const key = config['signature.secret'];
    const headers = {
      'webhook-id': id,
      ...(key === undefined ? {} : signatureHeaders(key, id, body ?? '', clock.now())),
      ...(oauth === undefined ? {} : { authorization: await oauth.authorization(refreshToken, signal) }),
    };
    return exchange(endpoint, url, { method, body, headers, redirect: 'manual' }, signal, MAX_RESPONSE_BYTES);
  }

  #describe({ status, text }: HttpResponse): string {
    const body = text === '' ? '' : ` ${JSON.stringify(text.slice(0, 300))}`;
    return `The receiver at ${new URL(this.#options.requests.url).origin} responded with ${status}${body}.`;
  }

  /** Produces the outcome to the result or error topic, with the headers of Confluent's Connect Reporter. */
  async #report(record: SinkRecord): Promise<void> {
    const { config, name, produce } = this.#options;
    const outcome = this.#outcomes.get(record) ?? null;
    const topic =
      config[outcome instanceof Error ? 'reporter.error.topic.name' : 'reporter.result.topic.name'];
    if (outcome === null || topic === undefined || this.#reported.has(record)) return;
    const headers: Record<string, string> = {
      input_record_topic: record.originalTopic ?? record.topic,
      input_record_partition: String(record.partition),
      input_record_offset: String(record.offset),
      input_record_timestamp: String(record.timestamp),
    };
    let value: string;
    if (outcome instanceof Error) {
      const response = outcome instanceof DeliveryError ? outcome.response : undefined;
      if (response !== undefined) headers['status_code'] = String(response.status);
      const asResponse = config['report.errors.as'] === 'http_response';
      value = asResponse
        ? JSON.stringify({
            statusCode: response?.status,
            content: response?.text,
            errorMessage: outcome.message,
          })
        : outcome.message;
    } else value = outcome.text;
    await produce(
      topic.replaceAll('${connector}', () => name),
      { value: Buffer.from(value), headers },
    );
    this.#reported.add(record);
  }
}

/** The receiver did not accept a request. */
class DeliveryError extends RecordError {
  readonly response: HttpResponse | undefined;

  constructor(message: string, response: HttpResponse | undefined) {
    super(message);
    this.response = response;
  }
}

/** The maximum number of bytes that are kept of a response body. */
const MAX_RESPONSE_BYTES = 65_536;

function isTransient(status: number): boolean {
  return status >= 500 || [401, 408, 425, 429].includes(status);
}

/**
 * Returns the `webhook-id`, which is the same on every attempt for the same records. The digest distinguishes
 * other records with the same offsets, after the log was rewound. The id has no dots, because dots separate
 * the parts of the signed content.
 */
function messageId(batch: readonly Message[], body: string | Uint8Array | null): string {
  const { record, url } = batch[0]!;
  const last = batch.at(-1)!.record;
  const hash = createHash('sha256').update(`${record.timestamp} ${last.timestamp} ${new URL(url).pathname} `);
  const digest = hash
    .update(body ?? '')
    .digest('hex')
    .slice(0, 12);
  const topic = (record.originalTopic ?? record.topic).replaceAll('.', '~');
  return `${topic}+${record.partition}+${record.offset}+${last.offset}+${digest}`;
}
