// Delivers records to an HTTP receiver, and classifies its responses.
//
//     2xx                               delivered
//     408, 425, 429, 5xx, no response   the receiver is unavailable: retried
//     3xx, 401, 403, 404, 405, 410      a config error (404 and 410 are record errors if the URL has record
//                                       data)
//     any other status                  a record error
// Invariants: requests are sent in the order of the records. When a batch is retried, records whose outcome
// is
// known are not sent again.

import type { Clock } from '@moldau/runtime';
import {
  ConnectorFailure,
  type SinkContext,
  RecordError,
  type SinkWriter,
  RetriableError,
  type SinkRecord,
  type WriteContext,
} from '../../connector.ts';
import { DataError } from '../../data/data-error.ts';
import { bisectBatch } from '../../sink/in-halves.ts';
import { exchange, type HttpResponse, type HttpEndpoint } from '../http-request.ts';
import type { OAuthClient } from './oauth-client.ts';
import { signatureHeaders } from './signature.ts';
import type { Message, WebhookRequests } from './webhook-requests.ts';
import type { WebhookConfig } from './webhook-settings.ts';

export interface WebhookWriterOptions extends Pick<SinkContext<never>, 'name' | 'produce' | 'log'> {
  readonly config: WebhookConfig;
  readonly clock: Clock;
  readonly endpoint: HttpEndpoint;
  readonly requests: WebhookRequests;
  readonly oauth: OAuthClient | undefined;
}

/** The receiver did not accept a request. */
class DeliveryError extends RecordError {
  readonly response: HttpResponse | undefined;

  constructor(message: string, response: HttpResponse | undefined) {
    super(message);
    this.response = response;
  }
}

/**
 * Confluent's default for `max.retries`. It applies when a status indicates a record error but is configured
 * to be retried.
 */
const DEFAULT_RECORD_RETRIES = 10;

export class WebhookWriter implements SinkWriter {
  readonly #options: WebhookWriterOptions;
  /** The response to a delivered record, or the error of a rejected one. Null if the record is skipped. */
  readonly #outcomes = new WeakMap<SinkRecord, HttpResponse | Error | null>();
  readonly #reported = new WeakSet<SinkRecord>();
  /** The number of failed attempts of each request, keyed by its first record. */
  readonly #failures = new WeakMap<SinkRecord, number>();

  constructor(options: WebhookWriterOptions) {
    this.#options = options;
  }

  async write(records: readonly SinkRecord[], { reject, signal }: WriteContext): Promise<void> {
    const { requests, config, log } = this.#options;
    const messages = records.flatMap((record) =>
      this.#outcomes.has(record) ? [] : (this.#toMessage(record) ?? []),
    );
    for (const batch of requests.toBatches(messages))
      await bisectBatch(
        batch,
        (part) => this.#deliver(part, signal),
        ({ record }, error) => this.#outcomes.set(record, error as Error),
      );
    await Promise.all(records.map((record) => this.#report(record)));
    for (const record of records) {
      const outcome = this.#outcomes.get(record);
      if (!(outcome instanceof Error)) continue;
      if (config['behavior.on.error'] === 'fail') reject(record, outcome);
      else if (config['behavior.on.error'] === 'log')
        log(`Skipped ${describe(record)}: ${outcome.message}`, 'warn');
    }
  }

  #toMessage(record: SinkRecord): Message | undefined {
    const { requests, config, log } = this.#options;
    const nulls = record.value === null ? config['behavior.on.null.values'] : undefined;
    try {
      if (nulls === 'fail')
        throw new RecordError('The value is null. Set "behavior.on.null.values" to ignore or delete.');
      if (nulls !== 'ignore' && nulls !== 'log') return requests.toMessage(record);
      if (nulls === 'log') log(`Skipped ${describe(record)}: the value is null.`);
      this.#outcomes.set(record, null);
    } catch (error) {
      if (!(error instanceof RecordError || error instanceof DataError)) throw error;
      this.#outcomes.set(record, error);
    }
    return undefined;
  }

  /**
   * Sends one request and records its outcome.
   *
   * @throws RecordError if a record of the batch is at fault
   */
  async #deliver(batch: readonly Message[], signal: AbortSignal): Promise<void> {
    const { config, oauth } = this.#options;
    let response: HttpResponse | undefined;
    let failure: RetriableError;
    try {
      response = await this.#send(batch, false, signal);
      if (response.status === 401 && oauth !== undefined) response = await this.#send(batch, true, signal);
      const { status } = response;
      if (status < 300 || (status === 404 && batch[0]!.method === 'DELETE')) {
        for (const { record } of batch) this.#outcomes.set(record, response);
        return;
      }
      const retried = config['retry.on.status.codes']?.(status) ?? isTransient(status);
      throw retried ? new RetriableError(this.#describe(response)) : this.#permanentError(response);
    } catch (error) {
      if (!(error instanceof RetriableError)) throw error;
      failure = error;
    }
    const { record } = batch[0]!;
    const failures = (this.#failures.get(record) ?? 0) + 1;
    this.#failures.set(record, failures);
    const transient = response === undefined || isTransient(response.status);
    if (failures <= (config['max.retries'] ?? (transient ? Infinity : DEFAULT_RECORD_RETRIES)))
      throw failure;
    if (!transient) throw this.#permanentError(response!);
    const message = `${failure.message} The request failed ${failures} times ("max.retries").`;
    if (config['behavior.on.error'] === 'fail') throw new ConnectorFailure(message, { cause: failure });
    for (const item of batch) this.#outcomes.set(item.record, new DeliveryError(message, response));
  }

  async #send(batch: readonly Message[], refreshToken: boolean, signal: AbortSignal): Promise<HttpResponse> {
    const { config, requests, oauth, endpoint, clock } = this.#options;
    const { record, method, url } = batch[0]!;
    // The same records always have the same id. It has no dots, because dots separate the signed parts.
    const topic = record.originalTopic ?? record.topic;
    const id = `${topic}+${record.partition}+${record.offset}+${batch.at(-1)!.record.offset}`.replaceAll(
      '.',
      '~',
    );
    const body = requests.body(batch);
    const key = config['signature.secret'];
    const headers = {
      'webhook-id': id,
      ...(key === undefined ? {} : signatureHeaders(key, id, body ?? '', clock.now())),
      ...(oauth === undefined ? {} : { authorization: await oauth.authorization(refreshToken, signal) }),
    };
    return exchange(endpoint, url, { method, body, headers, redirect: 'manual' }, signal, MAX_RESPONSE_BYTES);
  }

  #permanentError(response: HttpResponse): Error {
    const { requests, config, endpoint } = this.#options;
    const { status } = response;
    const message = this.#describe(response);
    if (config['behavior.on.error'] === 'fail') {
      if (status === 401 || status === 403) return new ConnectorFailure(`${message} Check the credentials.`);
      if (status < 400 || status === 405 || (!requests.isTemplate && (status === 404 || status === 410)))
        return new ConnectorFailure(`${message} Check "${endpoint.configKey}".`);
    }
    return new DeliveryError(message, response);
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

/** Longer response bodies are truncated. */
const MAX_RESPONSE_BYTES = 65_536;

function isTransient(status: number): boolean {
  return status >= 500 || status === 408 || status === 425 || status === 429;
}

function describe({ topic, partition, offset }: SinkRecord): string {
  return `the record of ${topic}-${partition} at offset ${offset}`;
}
