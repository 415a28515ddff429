// Sends HTTP requests to a destination, and reports failures with the destination's name and config key. A
// connector can have its own truststore, client certificate and proxy.
//
// A truststore replaces the system's CAs, as in Java. The keystore and truststore are read on the first
// request, so a config can be checked on a machine that lacks them. They are read again after a request has
// failed, so a replaced file needs no restart.
//
// Invariant: host names are always verified, and redirects are not followed.

import type { ProxyEnv } from 'node:http';
import { createSecureContext, type SecureContext } from 'node:tls';
import { agentFetch } from '@moldau/runtime/node/agent-fetch';
import { loadKeystore, loadTruststore } from '@moldau/runtime/node/key-stores';
import { type AllowedPaths, readAllowedFile } from './allowed-files.ts';
import {
  integer,
  nonEmptyString,
  oneOf,
  optional,
  type ParsedConfig,
  readablePath,
  secret,
} from '../config/config-def.ts';
import type { RawConfig } from '../config/parse-config.ts';
import { ConnectorFailure, RetriableError } from '../api/connector.ts';
import { errorMessage } from './retry.ts';

const storeType = optional(
  oneOf(
    'the format of the store. This config has no effect, because the format is detected from the content',
    ['JKS', 'PKCS12', 'PEM'],
  ),
);

const TRUSTSTORE_CONFIG_DEF = {
  'truststore.location': optional(
    readablePath(nonEmptyString("a file with the CAs to trust instead of the system's")),
  ),
  'truststore.certificates': optional(nonEmptyString('the CAs to trust as PEM text, instead of a file')),
  'truststore.password': optional(secret(nonEmptyString('the password of the truststore'))),
  'truststore.type': storeType,
};

const TLS_CONFIG_DEF = {
  ...TRUSTSTORE_CONFIG_DEF,
  'keystore.location': optional(
    readablePath(nonEmptyString('a file with the client certificate and its key')),
  ),
  'keystore.password': optional(secret(nonEmptyString('the password of the keystore'))),
  'keystore.type': storeType,
  'key.password': optional(
    secret(nonEmptyString("the password of the key, if it differs from the keystore's")),
  ),
  protocol: optional(
    oneOf('the highest TLS version', ['TLSv1.2', 'TLSv1.3'], { aliases: { TLS: 'TLSv1.3' } }),
  ),
};

const PROXY_CONFIG_DEF = {
  host: optional<string>({
    ...nonEmptyString('the host of an HTTP proxy'),
    kind: 'a host name or an IP address, without a scheme or a port',
    parse: (value) =>
      /^(?:[\w.-]+|\[[\da-f:]+\])$/i.test(value) && URL.canParse(`http://${value}`) ? value : undefined,
  }),
  port: optional(integer('the port of the proxy', { min: 1, max: 65_535 })),
  user: optional(nonEmptyString('the user for the proxy')),
  password: optional(secret(nonEmptyString('the password for the proxy'))),
};

/** The default limit for the body of a response. */
export const MAX_RESPONSE_BYTES = 2 ** 28;

/** The prefix of every connector's TLS configs, which are named like those of a Kafka client. */
const TLS_PREFIX = 'ssl.';
/** For a connector without proxy configs. */
export const DIRECT_TRANSPORT: TransportPrefixes = { tls: TLS_PREFIX };
/** The TLS configs of a connector whose server takes no client certificate. */
export const CA_CONFIG_DEF: object = withPrefix(TLS_PREFIX, TRUSTSTORE_CONFIG_DEF);

/** Node's codes for a server certificate whose CA is unknown. */
const UNKNOWN_CA_CODES: ReadonlySet<unknown> = new Set([
  'CERT_SIGNATURE_FAILURE',
  'DEPTH_ZERO_SELF_SIGNED_CERT',
  'SELF_SIGNED_CERT_IN_CHAIN',
  'UNABLE_TO_GET_ISSUER_CERT_LOCALLY',
  'UNABLE_TO_VERIFY_LEAF_SIGNATURE',
]);
const INVALID_CERTIFICATE_CODES: ReadonlySet<unknown> = new Set([
  'CERT_HAS_EXPIRED',
  'CERT_NOT_YET_VALID',
  'ERR_TLS_CERT_ALTNAME_INVALID',
]);

export interface Transport {
  (url: string, init: RequestInit): Promise<Response>;
  /** Returns the CAs and the client certificate, for a request that needs node:https. */
  readonly secureContext?: () => Promise<SecureContext>;
}

export interface HttpEndpoint {
  /** The name in error messages, such as `The search engine`. */
  readonly displayName: string;
  /** The name of the config that holds the endpoint's address. */
  readonly configKey: string;
  /** Timeout for receiving a complete response, in ms. */
  readonly timeoutMs: number;
  readonly headers: Readonly<Record<string, string>>;
  /** The function that sends the requests. Default: the global fetch(). */
  readonly transport?: Transport | undefined;
}

/**
 * Sends a request, and resolves when the response headers have arrived.
 *
 * @throws RetriableError if the endpoint does not respond in time
 */
export async function request(
  endpoint: HttpEndpoint,
  url: string,
  init: RequestInit = {},
  signal?: AbortSignal,
): Promise<Response> {
  const timeoutSignal = AbortSignal.timeout(endpoint.timeoutMs);
  try {
    return await (endpoint.transport ?? fetch)(url, {
      ...init,
      headers: { ...endpoint.headers, ...(init.headers as Record<string, string> | undefined) },
      signal: signal === undefined ? timeoutSignal : AbortSignal.any([timeoutSignal, signal]),
    });
  } catch (error) {
    if (error instanceof ConnectorFailure) throw error;
    throw unreachableError(endpoint, url, timeoutSignal.aborted, error);
  }
}

export interface HttpResponse {
  readonly status: number;
  readonly text: string;
}

/**
 * Sends a request and reads the response body. A connection that breaks while the body is being read also
 * causes a RetriableError.
 *
 * @param maxBytes the body is truncated to this size. Default: 256 MiB.
 * @throws RetriableError if there is no complete response in time
 */
export async function exchange(
  endpoint: HttpEndpoint,
  url: string,
  init: RequestInit,
  signal?: AbortSignal,
  maxBytes = MAX_RESPONSE_BYTES,
): Promise<HttpResponse> {
  const response = await request(endpoint, url, init, signal);
  const body = await readAtMost(response.body, maxBytes).catch((error: Error) => {
    throw unreachableError(endpoint, url, error.name === 'TimeoutError', error);
  });
  return { status: response.status, text: body.toString() };
}

/** Reads the first `maxBytes` of a response's body, and discards the rest. */
export async function readAtMost(body: AsyncIterable<Uint8Array> | null, maxBytes: number): Promise<Buffer> {
  const chunks: Uint8Array[] = [];
  let size = 0;
  for await (const chunk of body ?? []) {
    chunks.push(chunk);
    if ((size += chunk.length) >= maxBytes) break;
  }
  return Buffer.concat(chunks, Math.min(size, maxBytes));
}

/** The reason given when a Java connector's proxy configs are rejected. */
export const PROXY_UNSUPPORTED = 'set NODE_USE_ENV_PROXY=1 and HTTPS_PROXY for the worker instead';

/** A server that expects TLS closes a plaintext connection without a response. */
const CLOSED_CODES: ReadonlySet<unknown> = new Set(['UND_ERR_SOCKET', 'ECONNRESET']);

/** The endpoint has not responded within its timeout. */
export class HttpTimeoutError extends RetriableError {}

/** Creates the error for an endpoint that does not respond. */
export function unreachableError(
  endpoint: HttpEndpoint,
  url: string,
  timedOut: boolean,
  cause: unknown,
): Error {
  const { origin } = new URL(url);
  const reason = timedOut ? `no response within ${endpoint.timeoutMs} ms` : systemReason(cause);
  const Failure = timedOut ? HttpTimeoutError : RetriableError;
  const problem = isCertificateError(cause) ? 'has a certificate that is not trusted' : 'cannot be reached';
  const mayNeedTls = origin.startsWith('http:') && hasCode(cause, CLOSED_CODES);
  const hint = mayNeedTls ? '. If it uses TLS, its address must start with https://.' : caHint(cause);
  return new Failure(
    `${endpoint.displayName} at ${origin} ("${endpoint.configKey}") ${problem}: ${reason}${hint}`,
    { cause },
  );
}

/**
 * True if the server's certificate has caused the error. A task retries that, because a proxy can present
 * another certificate during an outage.
 */
export function isCertificateError(error: unknown): boolean {
  return hasCode(error, UNKNOWN_CA_CODES) || hasCode(error, INVALID_CERTIFICATE_CODES);
}

/** Returns the end of the message of an error that an unknown CA has caused, or else an empty string. */
export function caHint(error: unknown): string {
  return hasCode(error, UNKNOWN_CA_CODES)
    ? `. Put its CA in "${TLS_PREFIX}truststore.certificates", or name its file in "${TLS_PREFIX}truststore.location".`
    : '';
}

function hasCode(error: unknown, codes: ReadonlySet<unknown>): boolean {
  if (!(error instanceof Error)) return false;
  return codes.has((error as NodeJS.ErrnoException).code) || hasCode(error.cause, codes);
}

export function basicAuthHeader(
  user: string | undefined,
  password: string | undefined,
): Record<string, string> {
  if (user === undefined) return {};
  return { authorization: `Basic ${Buffer.from(`${user}:${password ?? ''}`).toString('base64')}` };
}

type TlsConfig = ParsedConfig<typeof TLS_CONFIG_DEF>;
type ProxyConfig = ParsedConfig<typeof PROXY_CONFIG_DEF>;

/** The key prefixes under which a connector or converter has its TLS and proxy configs. */
export interface TransportPrefixes {
  readonly tls: string;
  readonly proxy?: string;
}

/** Returns the configs of a transport under the given prefixes. */
export function transportConfigDef({ tls, proxy }: TransportPrefixes): object {
  return {
    ...withPrefix(tls, TLS_CONFIG_DEF),
    ...(proxy !== undefined && withPrefix(proxy, PROXY_CONFIG_DEF)),
  };
}

function withPrefix(prefix: string, configDef: object): object {
  return Object.fromEntries(
    Object.entries(configDef).map(([name, definition]) => [prefix + name, definition]),
  );
}

/**
 * Gives the TLS configs of a Java connector, such as `https.ssl.truststore.location`, their common names.
 * Appends an error to `errors` if both names are set.
 */
export function translateTlsConfigs(vendorPrefix: string, raw: RawConfig, errors: string[]): RawConfig {
  const translated = { ...raw };
  for (const name of Object.keys(TLS_CONFIG_DEF)) {
    const value = raw[vendorPrefix + name];
    // Web forms send every config, and leave the unused ones empty.
    if (value === undefined || value === '') continue;
    if ((raw[TLS_PREFIX + name] ?? '') !== '')
      errors.push(
        `"${vendorPrefix}${name}" is another name for "${TLS_PREFIX}${name}". Set only one of them.`,
      );
    translated[TLS_PREFIX + name] = value;
    delete translated[vendorPrefix + name];
  }
  return translated;
}

function configsWithPrefix(
  prefix: string | undefined,
  names: object,
  values: Readonly<Record<string, unknown>>,
): unknown {
  if (prefix === undefined) return {};
  return Object.fromEntries(Object.keys(names).map((name) => [name, values[prefix + name]]));
}

export function validateTransportConfig(
  { tls, proxy }: TransportPrefixes,
  values: Readonly<Record<string, unknown>>,
): readonly string[] {
  if (
    values[`${tls}truststore.location`] !== undefined &&
    values[`${tls}truststore.certificates`] !== undefined
  )
    return [`Set only one of "${tls}truststore.location" and "${tls}truststore.certificates".`];
  const { host, port, user, password } = configsWithPrefix(proxy, PROXY_CONFIG_DEF, values) as ProxyConfig;
  if ((host ?? port ?? user ?? password) === undefined) return [];
  if (host === undefined || port === undefined) return [`A proxy needs "${proxy}host" and "${proxy}port".`];
  if (password !== undefined && user === undefined) return [`"${proxy}password" needs "${proxy}user".`];
  // These versions ignore the `proxyEnv` option, and would connect directly.
  const { node } = process.versions;
  if (!/^(?:22\.(?:1\d|20)|24\.[0-4])\./.test(node)) return [];
  return [`"${proxy}host" needs Node.js 22.21, 24.5 or later. This is Node.js ${node}.`];
}

/**
 * Creates a transport for the TLS and proxy configs. Returns undefined if none of them needs a custom
 * transport. The transport throws ConnectorFailure if the keystore or truststore cannot be loaded.
 */
export function createTransport(
  prefixes: TransportPrefixes,
  values: Readonly<Record<string, unknown>>,
  allowedPaths: AllowedPaths,
): Transport | undefined {
  const tls = configsWithPrefix(prefixes.tls, TLS_CONFIG_DEF, values) as TlsConfig;
  const proxy = configsWithPrefix(prefixes.proxy, PROXY_CONFIG_DEF, values) as ProxyConfig;
  const stores = tls['truststore.location'] ?? tls['truststore.certificates'] ?? tls['keystore.location'];
  if ((stores ?? tls.protocol ?? proxy.host) === undefined) return undefined;
  const proxyEnv = proxyEnvironment(proxy);
  const plain = agentFetch({ proxyEnv });
  const secureContext = () => loadContext(prefixes.tls, tls, allowedPaths);
  let secure: Promise<ReturnType<typeof agentFetch>> | undefined;
  const send = async (url: string, init: RequestInit): Promise<Response> => {
    if (new URL(url).protocol === 'http:') return plain(url, init);
    secure ??= secureContext().then((context) => agentFetch({ proxyEnv, secureContext: context }));
    try {
      return await (
        await secure
      )(url, init);
    } catch (error) {
      secure = undefined;
      throw error;
    }
  };
  return Object.assign(send, { secureContext });
}

/**
 * Returns the CAs of `CA_CONFIG_DEF` as PEM text, or undefined if none is configured.
 *
 * @throws ConnectorFailure if the truststore cannot be loaded
 */
export async function loadCa(
  values: Readonly<Record<string, unknown>>,
  allowedPaths: AllowedPaths,
): Promise<string | undefined> {
  return await readTruststore(
    TLS_PREFIX,
    configsWithPrefix(TLS_PREFIX, TLS_CONFIG_DEF, values) as TlsConfig,
    allowedPaths,
  );
}

function proxyEnvironment({ host, port, user, password }: ProxyConfig): ProxyEnv | undefined {
  if (host === undefined) return process.env.NODE_USE_ENV_PROXY === '1' ? process.env : undefined;
  const userInfo =
    user === undefined ? '' : `${encodeURIComponent(user)}:${encodeURIComponent(password ?? '')}@`;
  const url = `http://${userInfo}${host}:${port}`;
  return { HTTP_PROXY: url, HTTPS_PROXY: url };
}

const loadJks = () => import('jks-js');

async function readTruststore(
  prefix: string,
  tls: TlsConfig,
  allowedPaths: AllowedPaths,
): Promise<string | undefined> {
  const { 'truststore.location': location, 'truststore.certificates': certificates } = tls;
  try {
    const file = location === undefined ? undefined : await readAllowedFile(location, allowedPaths);
    return await loadTruststore(
      { location, certificates, password: tls['truststore.password'] },
      file,
      loadJks,
    );
  } catch (cause) {
    const config = `${prefix}truststore.${location === undefined ? 'certificates' : 'location'}`;
    throw new ConnectorFailure(`Cannot load the CAs of "${config}": ${errorMessage(cause)}`, { cause });
  }
}

async function loadContext(
  prefix: string,
  tls: TlsConfig,
  allowedPaths: AllowedPaths,
): Promise<SecureContext> {
  const ca = await readTruststore(prefix, tls, allowedPaths);
  const keystore = {
    location: tls['keystore.location'],
    password: tls['keystore.password'],
    keyPassword: tls['key.password'],
  };
  try {
    const keys =
      keystore.location === undefined
        ? {}
        : await loadKeystore(keystore, await readAllowedFile(keystore.location, allowedPaths), loadJks);
    return createSecureContext({
      ...keys,
      // Node adds the CA certificates of a `pfx` keystore to the trusted certificates. Partial chains are
      // therefore not allowed with a `pfx`, so that those certificates do not become trust anchors.
      ...(ca === undefined ? {} : { ca, allowPartialTrustChain: keys.pfx === undefined }),
      maxVersion: tls.protocol ?? 'TLSv1.3',
    });
  } catch (error) {
    throw new ConnectorFailure(`Cannot load "${prefix}keystore.location": ${errorMessage(error)}`, {
      cause: error,
    });
  }
}

/**
 * Returns the reason of a failed request. fetch() reports only "fetch failed", and puts the actual reason in
 * the error's cause.
 */
function systemReason(error: unknown): string {
  return errorMessage(error instanceof Error && error.cause instanceof Error ? error.cause : error);
}
