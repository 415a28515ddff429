// Sends signed requests to one bucket, with timeouts, retries and connection reuse.
//
// Bodies carry a checksum instead of a signature, because signing them would cost more than the rest of the
// request. We do not send `Expect: 100-continue`, which would add a round trip.
//
// Invariants:
// - The buffers of a request body are not read after the request has settled.
// - Errors contain no credentials.

import http from 'node:http';
import https from 'node:https';
import type { IncomingMessage, RequestOptions } from 'node:http';
import { text } from 'node:stream/consumers';

import type { Clock } from '../clock.ts';
import { ObjectStoreError } from '../object-store.ts';
import type { Random } from '../random.ts';
import { withRetries } from './attempts.ts';
import { DirectReads } from './direct-reads.ts';
import { NodeNetwork } from './node-network.ts';
import { NodeTlsNetwork } from './node-tls-network.ts';
import { type S3Credentials, S3Signer } from './s3-access.ts';
import { S3Error } from './s3-error.ts';

/** Further requests wait for a free connection. The wait counts toward their timeout. */
const MAX_CONNECTIONS = 64;

const MAX_ATTEMPTS = 3;

const DEFAULT_TIMEOUT_MS = 5000;

/** The minimum expected throughput, 1 MB/s. The timeout grows with the body size at this rate. */
const MIN_BYTES_PER_MS = 1000;

/** Errors after which credentials are reloaded, because they may have been rotated. */
const CREDENTIAL_ERRORS: ReadonlySet<string> = new Set([
  'ExpiredToken',
  'InvalidAccessKeyId',
  'SignatureDoesNotMatch',
]);

export interface S3Options {
  readonly clock: Clock;
  readonly random: Random;
  /** Defaults to the standard AWS credential chain. */
  readonly credentials?: S3Credentials | undefined;
  /** The timeout of each attempt, plus 1 second per MB transferred. Defaults to 5,000 ms. */
  readonly timeoutMs?: number | undefined;
}

export interface S3Request {
  /** Describes the request in error messages, for example `read a from s3://bucket`. */
  readonly action: string;
  readonly method: 'GET' | 'PUT' | 'POST' | 'DELETE';
  /** Undefined for a request on the bucket itself. */
  readonly key?: string;
  readonly query?: Record<string, string>;
  readonly headers?: Record<string, string>;
  readonly body?: readonly Uint8Array[];
  /** The number of bytes sent or requested. */
  readonly bytes?: number;
  /** Disables retries. */
  readonly noRetry?: boolean;
}

export class S3Client {
  readonly #base: URL;
  readonly #options: S3Options;
  readonly #signer: S3Signer;
  readonly #agent: http.Agent;
  readonly #reads: DirectReads;
  /**
   * The server time minus the local time. S3 rejects signatures whose timestamp is off by several minutes.
   */
  #clockSkewMs = 0;

  /** @param base the URL of the bucket */
  constructor(base: URL, region: string, options: S3Options) {
    this.#base = base;
    this.#options = options;
    this.#signer = new S3Signer(region, options.credentials);
    const { Agent } = base.protocol === 'https:' ? https : http;
    this.#agent = new Agent({ keepAlive: true, maxSockets: MAX_CONNECTIONS });
    const isSecure = base.protocol === 'https:';
    const port = Number(base.port === '' ? (isSecure ? 443 : 80) : base.port);
    const dialer = isSecure ? new NodeTlsNetwork() : new NodeNetwork();
    this.#reads = new DirectReads(dialer, { host: bareHostname(base), port });
  }

  /**
   * Sends a request, with retries.
   *
   * @param read consumes the entire response. It is called only for a successful response.
   * @throws ObjectStoreError, which is an S3Error if the server responded
   */
  send<T>(request: S3Request, read: (response: IncomingMessage) => Promise<T>): Promise<T> {
    return this.#retry(request, (action, signal) => this.#sendOnce(request, action, signal, read));
  }

  /**
   * Like `send`, but reads a range directly into `into`. `read` is used only for the fallback to node:http.
   */
  sendInto(
    request: S3Request,
    into: Uint8Array,
    read: (response: IncomingMessage) => Promise<Uint8Array>,
  ): Promise<Uint8Array> {
    return this.#retry(request, async (action, signal) => {
      const { path, headers } = await this.#signed(request);
      const lines = Object.entries(headers).map(([name, value]) => `${name}: ${value}`);
      const head = [`GET ${path} HTTP/1.1`, ...lines].join('\r\n');
      return (await this.#reads.get(head, into, signal)) ?? (await this.#sendOnce(request, action, signal, read));
    });
  }

  #retry<T>(request: S3Request, work: (action: string, signal: AbortSignal) => Promise<T>): Promise<T> {
    const { clock, random, timeoutMs = DEFAULT_TIMEOUT_MS } = this.#options;
    const action = `Cannot ${request.action}`;
    const retryOptions = {
      clock,
      random,
      action,
      maxAttempts: request.noRetry === true ? 1 : MAX_ATTEMPTS,
      timeoutMs: timeoutMs + Math.ceil((request.bytes ?? 0) / MIN_BYTES_PER_MS),
    };
    return withRetries(retryOptions, async (signal) => {
      try {
        return await work(action, signal);
      } catch (error) {
        if (error instanceof S3Error) throw error;
        if (error instanceof ObjectStoreError)
          throw new ObjectStoreError(error.code, `${action}: ${error.message}`);
        throw new ObjectStoreError('UNAVAILABLE', `${action}: ${describeNetworkError(error as NodeJS.ErrnoException)}`);
      }
    });
  }

  /** Closes all connections. In-flight requests fail. */
  close(): void {
    this.#agent.destroy();
    this.#reads.close();
  }

  async #sendOnce<T>(
    request: S3Request,
    action: string,
    signal: AbortSignal,
    read: (response: IncomingMessage) => Promise<T>,
  ): Promise<T> {
    const response = await this.#exchange(request, signal);
    const { statusCode = 0, headers } = response;
    if (statusCode < 300) return read(response);
    const region = headers['x-amz-bucket-region'];
    const error = new S3Error(
      action,
      statusCode,
      await text(response),
      region === undefined ? undefined : String(region),
    );
    this.#adjustAfterError(error, headers.date);
    throw error;
  }

  /** Reloads credentials or corrects the clock skew for the next request. */
  #adjustAfterError({ s3Code }: S3Error, date: string | undefined): void {
    if (CREDENTIAL_ERRORS.has(s3Code)) this.#signer.reloadCredentials();
    if (s3Code !== 'RequestTimeTooSkewed') return;
    const serverTime = Date.parse(date ?? '');
    if (!Number.isNaN(serverTime)) this.#clockSkewMs = serverTime - this.#options.clock.now();
  }

  async #signed(request: S3Request): Promise<{ path: string; headers: Record<string, string> }> {
    const { method, key, query = {} } = request;
    const { protocol, hostname, host, pathname } = this.#base;
    const path = key === undefined ? pathname : `${pathname.replace(/\/$/, '')}/${encodeKey(key)}`;
    const headers = { host, 'x-amz-content-sha256': 'UNSIGNED-PAYLOAD', ...request.headers };
    const toSign = { method, protocol, hostname, path, query, headers };
    const signed = await this.#signer.sign(toSign, this.#options.clock.now() + this.#clockSkewMs);
    const search = new URLSearchParams(query).toString().replaceAll('+', '%20');
    return { path: search === '' ? path : `${path}?${search}`, headers: signed };
  }

  async #exchange(request: S3Request, signal: AbortSignal): Promise<IncomingMessage> {
    const { method, body = [] } = request;
    const { protocol, port } = this.#base;
    const options: RequestOptions = {
      method,
      protocol,
      hostname: bareHostname(this.#base),
      ...(await this.#signed(request)),
      agent: this.#agent,
      signal,
      ...(port === '' ? {} : { port }),
    };
    return new Promise((resolve, reject) => {
      const outgoing = (protocol === 'https:' ? https : http).request(options, resolve);
      outgoing.on('error', reject);
      outgoing.cork();
      for (const chunk of body) outgoing.write(chunk);
      outgoing.uncork();
      outgoing.end();
    });
  }
}

/** Returns the host name, without the brackets around an IPv6 address. */
function bareHostname({ hostname }: URL): string {
  return hostname.replace(/^\[(.*)\]$/, '$1');
}

/** Describes a network error. */
function describeNetworkError({ code, message }: NodeJS.ErrnoException): string {
  // The OpenSSL message for this case only refers to OpenSSL source files.
  if (code === 'EPROTO') return 'the endpoint does not support TLS. Check whether it should be http:// instead of https://.';
  // The error has no message if several addresses were tried.
  return message === '' ? String(code) : message;
}

/** Signature Version 4 percent-encodes everything except unreserved characters (RFC 3986) and slashes. */
function encodeKey(key: string): string {
  return encodeURIComponent(key)
    .replaceAll('%2F', '/')
    .replaceAll(/[!'()*]/g, (char) => `%${char.charCodeAt(0).toString(16).toUpperCase()}`);
}
