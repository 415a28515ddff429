// Sends signed requests to one bucket, with timeouts, retries and connection reuse.
//
// The signature does not cover the request body, because hashing the body would cost more than the rest of
// the request. Bodies carry a checksum instead. We do not send `Expect: 100-continue`, which would add a
// round trip.
//
// Invariants:
// - The buffers of a request body are not read after the request has settled.
// - Errors contain no credentials.

import { ObjectStoreError } from '../../object-store.ts';
import { type HttpResponse, HttpTransport, readText, toCause } from '../buckets/http-transport.ts';
import { type RetriedRequest, type RetryPolicy, retryOptions, withRetries } from '../buckets/with-retries.ts';
import { DirectReads } from '../direct-reads.ts';
import { NodeNetwork } from '../node-network.ts';
import { NodeTlsNetwork } from '../node-tls-network.ts';
import { S3Error } from './s3-error.ts';
import { type S3Credentials, S3Signer, withQuery } from './s3-signer.ts';

/**
 * The S3 error codes after which credentials are reloaded, because the credentials might have been rotated.
 */
export const CREDENTIAL_ERRORS: ReadonlySet<string> = new Set([
  'ExpiredToken',
  'InvalidAccessKeyId',
  'SignatureDoesNotMatch',
]);

const UNKNOWN_CA_ERRORS: ReadonlySet<string | undefined> = new Set([
  'DEPTH_ZERO_SELF_SIGNED_CERT',
  'SELF_SIGNED_CERT_IN_CHAIN',
  'UNABLE_TO_GET_ISSUER_CERT_LOCALLY',
  'UNABLE_TO_VERIFY_LEAF_SIGNATURE',
]);

export interface S3Options extends RetryPolicy {
  /** Static credentials. By default, credentials come from the standard AWS credential chain. */
  readonly credentials?: S3Credentials | undefined;
}

export interface S3Request extends RetriedRequest {
  readonly method: 'GET' | 'PUT' | 'POST' | 'DELETE';
  /** The object key. Undefined for a request on the bucket itself. */
  readonly key?: string;
  readonly query?: Record<string, string>;
  readonly headers?: Record<string, string>;
  readonly body?: readonly Uint8Array[];
  /** The remedy that the error names if the store denies the request. */
  readonly ifDenied?: string;
}

export class S3Client {
  readonly #base: URL;
  readonly #options: S3Options;
  readonly #signer: S3Signer;
  readonly #transport: HttpTransport;
  /** Undefined if the environment names a proxy, which only the transport can use. */
  readonly #reads: DirectReads | undefined;
  /**
   * The server time minus the local time. S3 rejects signatures whose timestamp is off by several minutes.
   */
  #clockSkewMs = 0;

  /**
   * @param base the URL of the bucket
   * @param ca the certificates that replace the default CAs, in PEM format
   */
  constructor(base: URL, region: string, options: S3Options, ca?: string) {
    this.#base = base;
    this.#options = options;
    const trust = ca === undefined ? {} : { ca };
    this.#transport = new HttpTransport(process.env, trust);
    this.#signer = new S3Signer(region, options.credentials, this.#transport);
    if (this.#transport.hasProxy(base)) return;
    const isSecure = base.protocol === 'https:';
    const port = Number(base.port === '' ? (isSecure ? 443 : 80) : base.port);
    const dialer = isSecure ? new NodeTlsNetwork(trust) : new NodeNetwork();
    this.#reads = new DirectReads(dialer, { host: bareHostname(base), port });
  }

  /**
   * Sends a request, with retries.
   *
   * @param read consumes the entire response. It is called only for a successful response.
   * @throws ObjectStoreError, which is an S3Error if the server responded
   */
  send<T>(
    request: S3Request,
    read: (response: HttpResponse, signal: AbortSignal, restartTimeout: () => void) => Promise<T>,
  ): Promise<T> {
    return this.#retry(request, (action, signal, restartTimeout) =>
      this.#sendOnce(request, action, signal, (response) => read(response, signal, restartTimeout)),
    );
  }

  /**
   * Like `send`, but reads a range directly into `into`. `read` is used only for the fallback to node:http.
   */
  sendInto(
    request: S3Request,
    into: Uint8Array,
    read: (response: HttpResponse, signal: AbortSignal) => Promise<Uint8Array>,
  ): Promise<Uint8Array> {
    return this.#retry(request, async (action, signal) => {
      if (this.#reads === undefined) return await this.#sendOnce(request, action, signal, read);
      const { path, headers } = await this.#signed(request);
      const lines = Object.entries(headers).map(([name, value]) => `${name}: ${value}`);
      const head = [`GET ${path} HTTP/1.1`, ...lines].join('\r\n');
      return (
        (await this.#reads.get(head, into, signal)) ?? (await this.#sendOnce(request, action, signal, read))
      );
    });
  }

  #retry<T>(
    request: S3Request,
    work: (action: string, signal: AbortSignal, restartTimeout: () => void) => Promise<T>,
  ): Promise<T> {
    const options = retryOptions(this.#options, request);
    const { action } = options;
    return withRetries(options, async (signal, restartTimeout) => {
      try {
        return await work(action, signal, restartTimeout).catch((error: unknown) => {
          // The credentials may have been rotated, and are reloaded by now. The server has executed nothing.
          const isRevoked =
            error instanceof S3Error && error.code === 'NON_RETRIABLE' && CREDENTIAL_ERRORS.has(error.s3Code);
          if (!isRevoked || this.#options.credentials !== undefined) throw error;
          return work(action, signal, restartTimeout);
        });
      } catch (error) {
        if (error instanceof S3Error) throw error;
        if (error instanceof ObjectStoreError)
          throw new ObjectStoreError(error.code, `${action}: ${error.message}`);
        throw new ObjectStoreError(
          'UNAVAILABLE',
          `${action}: ${describeNetworkError(error as NodeJS.ErrnoException)}`,
          toCause(error as Error),
        );
      }
    });
  }

  /** Closes all connections. In-flight requests fail. */
  close(): void {
    this.#transport.close();
    this.#reads?.close();
  }

  async #sendOnce<T>(
    request: S3Request,
    action: string,
    signal: AbortSignal,
    read: (response: HttpResponse, signal: AbortSignal) => Promise<T>,
  ): Promise<T> {
    const { method, body = [], ifDenied } = request;
    const signed = await this.#signed(request);
    const url = this.#base.origin + signed.path;
    const response = await this.#transport.send({ method, url, headers: signed.headers, body, signal });
    const { status, headers } = response;
    if (status < 300) return read(response, signal);
    const region = headers['x-amz-bucket-region']?.toString();
    const error = new S3Error(action, { status, body: await readText(response), region }, ifDenied);
    // A proxy without a route also responds with 404. The caller would take the object for lost.
    if (request.key !== undefined && error.code === 'NOT_FOUND' && error.s3Code === '')
      throw new ObjectStoreError('UNAVAILABLE', 'HTTP 404, but not from an object store');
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
    return { path: withQuery(path, query), headers: signed };
  }
}

/** Returns the host name, without the brackets around an IPv6 address. */
export function bareHostname({ hostname }: URL): string {
  return hostname.replace(/^\[(.*)\]$/, '$1');
}

function describeNetworkError({ code, message }: NodeJS.ErrnoException): string {
  // Replace OpenSSL's message, which for this error only refers to OpenSSL source files.
  if (code === 'EPROTO')
    return 'the endpoint does not support TLS. Check whether it should be http:// instead of https://.';
  if (UNKNOWN_CA_ERRORS.has(code)) return `${message}. To trust a private CA, set AWS_CA_BUNDLE to its file.`;
  // If Node tried several addresses of the host, the error has a code but no message.
  return message === '' ? String(code) : message;
}

/**
 * Encodes a key as AWS Signature Version 4 requires. Everything except unreserved characters (RFC 3986) and
 * slashes is percent-encoded.
 */
function encodeKey(key: string): string {
  return encodeURIComponent(key)
    .replaceAll('%2F', '/')
    .replaceAll(/[!'()*]/g, (char) => `%${char.charCodeAt(0).toString(16).toUpperCase()}`);
}
