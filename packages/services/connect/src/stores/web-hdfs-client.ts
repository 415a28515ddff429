// Sends WebHDFS requests to the active NameNode, directly or through a Knox gateway.
//
//   request --> the NameNode that responded last --standby or unreachable--> the next NameNode
//                 |--401--> the same request with Kerberos, which all later requests then use
//                 `--307--> a DataNode, which sends or receives the bytes of a file
//
// Invariants:
// - Only the configured NameNodes receive a Kerberos ticket. A redirect has a delegation token instead.
// - A request can take effect twice, because a NameNode can fail after it has applied the request.
// - No error contains the query of a URL, which can hold a token.

import { request as plainRequest } from 'node:http';
import { request as secureRequest } from 'node:https';
import { userInfo } from 'node:os';
import type { Readable } from 'node:stream';
import { pipeline } from 'node:stream/promises';
import { ConnectorFailure, RetriableError, type WorkerCredentials } from '../api/connector.ts';
import { important, nonEmptyString, optional, type ParsedConfig, secret } from '../config/config-def.ts';
import { AccessError } from '../toolkit/access-error.ts';
import {
  basicAuthHeader,
  type HttpEndpoint,
  MAX_RESPONSE_BYTES,
  readAtMost,
  request,
  unreachableError,
} from '../toolkit/http-client.ts';
import { hasKeytab, kerberosLogin } from './kerberos-login.ts';

export const HDFS_CREDENTIALS_CONFIG_DEF = {
  'hadoop.user': important(
    optional(nonEmptyString("the HDFS user, without Kerberos. Default: the user of the worker's process")),
  ),
  'delegation.token': optional(secret(nonEmptyString('a Hadoop delegation token, which is not renewed'))),
  'connection.username': optional(nonEmptyString('the user name for Knox')),
  'connection.password': optional(secret(nonEmptyString('the password for Knox'))),
};

type HdfsCredentials = Partial<ParsedConfig<typeof HDFS_CREDENTIALS_CONFIG_DEF>>;

export interface WebHdfsClientOptions {
  /** The base URL of each NameNode, which ends with `/webhdfs/v1`. */
  readonly urls: readonly string[];
  readonly credentials: HdfsCredentials;
  /** Lets Kerberos use the tickets of `kinit`. A worker uses only a keytab. */
  readonly usesTicketCache?: boolean;
  readonly endpoint: Omit<HttpEndpoint, 'headers' | 'displayName'>;
}

export interface Operation {
  readonly method: 'GET' | 'PUT' | 'DELETE';
  /** An absolute path. */
  readonly path: string;
  readonly op: string;
  readonly query?: Readonly<Record<string, string>>;
}

export interface Reply {
  readonly status: number;
  /** The target of a redirect. */
  readonly location?: URL | undefined;
  readonly body: Buffer;
  /** The simple name of the Java exception, if the body is an error of WebHDFS. */
  readonly exception?: string;
  /** The first line of the exception's message. */
  readonly message?: string;
}

export const DEFAULT_HDFS_TIMEOUT_MS = 120_000;

/** An error has the stack trace of a Java exception. */
const MAX_ERROR_BYTES = 64 * 1024;
const REDIRECT_STATUSES: ReadonlySet<number> = new Set([301, 302, 303, 307, 308]);
const MAX_REDIRECTS = 5;
const STANDBY_EXCEPTIONS: ReadonlySet<unknown> = new Set([
  'StandbyException',
  'ObserverRetryOnActiveException',
]);

export class WebHdfsClient {
  readonly #urls: readonly string[];
  readonly #endpoint: HttpEndpoint;
  readonly #authParams: Readonly<Record<string, string>>;
  readonly #mayUseKerberos: boolean;
  #usesKerberos = false;
  #activeIndex = 0;

  constructor({ urls, credentials, usesTicketCache = false, endpoint }: WebHdfsClientOptions) {
    const { 'delegation.token': token, 'connection.username': knoxUser } = credentials;
    const isOwn = hasOwnCredentials(credentials);
    const user = isOwn ? credentials['hadoop.user'] : findProcessUser();
    this.#urls = urls;
    this.#endpoint = {
      ...endpoint,
      displayName: 'HDFS',
      headers: basicAuthHeader(knoxUser, credentials['connection.password']),
    };
    this.#authParams = {
      ...(user !== undefined && { 'user.name': user }),
      ...(token !== undefined && { delegation: token }),
    };
    this.#mayUseKerberos = !isOwn && (usesTicketCache || hasKeytab());
  }

  /**
   * Sends a request to the active NameNode, and follows no redirect.
   *
   * @throws RetriableError if no NameNode is active, or AccessError if it rejects the credentials
   */
  async send(operation: Operation): Promise<Reply> {
    const failures: RetriableError[] = [];
    const first = this.#activeIndex;
    for (let attempt = 0; attempt < this.#urls.length; attempt++) {
      const index = (first + attempt) % this.#urls.length;
      const url = this.#urls[index]!;
      try {
        const reply = await this.#sendTo(url, operation);
        if (STANDBY_EXCEPTIONS.has(reply.exception))
          throw new RetriableError(`${this.#describe(url)} is a standby NameNode`);
        this.#activeIndex = index;
        // A NameNode that is starting, or a proxy in front of a dead one, responds without an exception.
        const isLast = attempt === this.#urls.length - 1;
        if (isLast || reply.status < 400 || reply.exception !== undefined) return reply;
        failures.push(new RetriableError(`${this.#describe(url)} responded with status ${reply.status}`));
      } catch (error) {
        if (!(error instanceof RetriableError) || error instanceof AccessError) throw error;
        failures.push(error);
      }
    }
    if (failures.length === 1) throw failures[0]!;
    const reasons = failures.map(({ message }) => message.replace(/\.$/, '')).join('. ');
    throw new RetriableError(`No NameNode is active. ${reasons}.`, { cause: failures[0] });
  }

  /** Sends a request, and follows its redirects. */
  async download(operation: Operation): Promise<Reply> {
    let reply = await this.send(operation);
    for (let left = MAX_REDIRECTS; left > 0 && reply.location !== undefined; left--) {
      const { location } = reply;
      const headers = this.#isNameNode(location) ? await this.#authorize(location) : {};
      reply = await this.#exchange(location, operation.method, headers);
    }
    return reply;
  }

  /**
   * Uploads a file to the target of a redirect.
   *
   * A DataNode sends `100 Continue` even if the request does not ask for it, and fetch() treats that as a
   * protocol error. This method therefore uses node:http.
   *
   * @throws RetriableError if the DataNode does not respond in time
   */
  async upload(url: URL, content: Blob): Promise<Reply> {
    const endpoint = this.#endpoint;
    const idle = new AbortController();
    const headers = {
      ...(this.#isNameNode(url) ? await this.#authorize(url) : {}),
      'content-type': 'application/octet-stream',
      'content-length': String(content.size),
    };
    const isSecure = url.protocol === 'https:';
    const secureContext = isSecure ? await endpoint.transport?.secureContext?.() : undefined;
    try {
      // With a deadline for the whole file, every attempt would fail on a slow connection.
      const upload = (isSecure ? secureRequest : plainRequest)(url, {
        method: 'PUT',
        headers,
        signal: idle.signal,
        timeout: endpoint.timeoutMs,
        // The global agent would reuse a connection that another connector's CAs have verified.
        ...(secureContext && { secureContext, agent: false }),
      });
      upload.once('timeout', () => idle.abort());
      const response = await new Promise<Readable & { readonly statusCode?: number }>((resolve, reject) => {
        upload.once('response', resolve).on('error', reject);
        // A DataNode that denies the upload responds without reading the rest of the file.
        pipeline(content.stream(), upload).catch(reject);
      });
      const body = await readAtMost(response, MAX_ERROR_BYTES);
      if (!upload.writableFinished) upload.destroy();
      return toReply(response.statusCode ?? 500, body);
    } catch (error) {
      throw unreachableError(endpoint, url.href, idle.signal.aborted, error);
    }
  }

  async #sendTo(base: string, operation: Operation): Promise<Reply> {
    const { method, path, op, query } = operation;
    const usesKerberos = this.#usesKerberos;
    const search = new URLSearchParams({ op, ...(!usesKerberos && this.#authParams), ...query }).toString();
    const url = new URL(`${base}${path.split('/').map(encodeURIComponent).join('/')}?${search}`);
    const reply = await this.#exchange(url, method, await this.#authorize(url));
    if (reply.status !== 401) return reply;
    if (usesKerberos) throw this.#rejectedTicketError(base, reply);
    if (!this.#mayUseKerberos)
      throw new AccessError(
        `${this.#describe(base)} denied access (status 401). For Kerberos, start the worker with a keytab ` +
          'in KRB5_CLIENT_KTNAME, and set neither "hadoop.user" nor "delegation.token". For Knox, check ' +
          '"connection.username" and "connection.password".',
      );
    this.#usesKerberos = true;
    return await this.#sendTo(base, operation);
  }

  /** A skewed clock or a keytab that is being replaced also causes this, and needs no restart. */
  #rejectedTicketError(base: string, { status }: Reply): RetriableError {
    return new RetriableError(
      `${this.#describe(base)} rejected the Kerberos ticket (status ${status}). Check the clocks, and that ` +
        "the URL has the host name of the NameNode's HTTP principal.",
    );
  }

  async #authorize(url: URL): Promise<HttpEndpoint['headers']> {
    if (!this.#usesKerberos) return this.#endpoint.headers;
    try {
      return { authorization: await kerberosLogin(url.hostname) };
    } catch (error) {
      const Failure = error instanceof RetriableError ? RetriableError : ConnectorFailure;
      throw new Failure(`${this.#describe(url.href)} requires a login. ${(error as Error).message}`);
    }
  }

  async #exchange(url: URL, method: string, headers: HttpEndpoint['headers']): Promise<Reply> {
    const endpoint = { ...this.#endpoint, headers };
    const response = await request(endpoint, url.href, { method, redirect: 'manual' });
    const maxBytes = response.ok ? MAX_RESPONSE_BYTES : MAX_ERROR_BYTES;
    const body = await readAtMost(response.body, maxBytes).catch((error: Error) => {
      throw unreachableError(endpoint, url.href, error.name === 'TimeoutError', error);
    });
    if (body.length === MAX_RESPONSE_BYTES)
      throw new RetriableError(`${this.#describe(url.href)} sent ${maxBytes} bytes or more.`);
    const target = REDIRECT_STATUSES.has(response.status) ? response.headers.get('location') : null;
    const location = target === null ? undefined : (URL.parse(target, url.href) ?? undefined);
    // Any other target could be an internal service, whose response the reader of an archive would get.
    const isDataNode = (to: URL): boolean =>
      to.pathname.startsWith('/webhdfs/v1/') && (to.protocol === url.protocol || to.protocol === 'https:');
    if (location !== undefined && !this.#isNameNode(location) && !isDataNode(location))
      throw new AccessError(
        `${this.#describe(url.href)} redirects to ${location.origin}${location.pathname}, which is not a ` +
          "DataNode's WebHDFS with the same protection. Behind a gateway, use the address that it redirects to.",
      );
    return { ...toReply(response.status, body), location };
  }

  #isNameNode({ origin }: URL): boolean {
    return this.#urls.some((url) => new URL(url).origin === origin);
  }

  #describe(url: string): string {
    return `HDFS at ${new URL(url).origin} ("${this.#endpoint.configKey}")`;
  }
}

/** Returns the NameNodes that a connector would send the Kerberos tickets of the worker's keytab to. */
export function findKeytabEndpoints(
  config: string,
  urls: readonly string[],
  credentials: HdfsCredentials,
): WorkerCredentials | undefined {
  return hasKeytab() && !hasOwnCredentials(credentials) ? { config, urls } : undefined;
}

function hasOwnCredentials(credentials: HdfsCredentials): boolean {
  const { 'hadoop.user': user, 'delegation.token': token, 'connection.username': knoxUser } = credentials;
  return (user ?? token ?? knoxUser) !== undefined;
}

/** Chooses the user as Hadoop's own client does. WebHDFS calls a request without a user `dr.who`. */
function findProcessUser(): string | undefined {
  try {
    return process.env['HADOOP_USER_NAME'] || userInfo().username;
  } catch {
    // A container can run with a user id that has no name.
    return undefined;
  }
}

function toReply(status: number, body: Buffer): Reply {
  if (status < 400) return { status, body };
  try {
    const { RemoteException } = JSON.parse(body.toString()) as { RemoteException: Record<string, unknown> };
    const { exception, message } = RemoteException;
    if (typeof exception !== 'string') return { status, body };
    const [line] = (typeof message === 'string' ? message : exception).split('\n');
    return { status, body, exception, message: line! };
  } catch {
    return { status, body };
  }
}
