// Sends HTTP requests with a truststore, a client certificate or a proxy of one connector. The global fetch() has
// no public option for these, so this uses `node:http` and `node:https`.
//
// Invariants: a truststore replaces the system's CAs, as in Java. Host names are always verified. Redirects are
// not followed. Stores are read on the first request, so a config can be checked on a machine without them.

import { readFile } from 'node:fs/promises';
import http, { type IncomingMessage } from 'node:http';
import https from 'node:https';
import { Readable } from 'node:stream';
import { createSecureContext, type SecureContext } from 'node:tls';
import { loadKeystore, loadTruststore } from '@moldau/runtime/node/key-stores.ts';
import { ConnectorFailure } from '../connector.ts';
import { oneOf, optional, readablePath, secret, type ParsedConfig, nonEmptyString, integer } from '../settings/setting.ts';
import { errorMessage } from '../sink/patience.ts';

const storeType = optional(
  oneOf('the format of the store. As in Java, the actual format is detected from the content', ['JKS', 'PKCS12', 'PEM']),
);

const TLS_CONFIG_DEF = {
  'truststore.location': optional(readablePath(nonEmptyString("a file with the CAs to trust instead of the system's"))),
  'truststore.password': optional(secret(nonEmptyString('the password of the truststore'))),
  'truststore.type': storeType,
  'keystore.location': optional(readablePath(nonEmptyString('a file with the client certificate and its key'))),
  'keystore.password': optional(secret(nonEmptyString('the password of the keystore'))),
  'keystore.type': storeType,
  'key.password': optional(secret(nonEmptyString("the password of the key, if it differs from the keystore's"))),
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

type TlsConfig = ParsedConfig<typeof TLS_CONFIG_DEF>;
type ProxyConfig = ParsedConfig<typeof PROXY_CONFIG_DEF>;

/** The key prefixes under which a connector or converter has its TLS and proxy configs. */
export interface TransportPrefixes {
  readonly tls: string;
  readonly proxy: string;
}

export type Transport = (url: string, init: RequestInit) => Promise<Response>;

/** Returns the configs of a transport under the given prefixes. */
export function transportConfigDef({ tls, proxy }: TransportPrefixes): object {
  return Object.fromEntries([
    ...Object.entries(TLS_CONFIG_DEF).map(([name, definition]) => [tls + name, definition]),
    ...Object.entries(PROXY_CONFIG_DEF).map(([name, definition]) => [proxy + name, definition]),
  ]);
}

function section(prefix: string, names: object, values: Readonly<Record<string, unknown>>): unknown {
  return Object.fromEntries(Object.keys(names).map((name) => [name, values[prefix + name]]));
}

export function validateTransportConfig(
  { proxy }: TransportPrefixes,
  values: Readonly<Record<string, unknown>>,
): readonly string[] {
  const { host, port, user, password } = section(proxy, PROXY_CONFIG_DEF, values) as ProxyConfig;
  if ((host ?? port ?? user ?? password) === undefined) return [];
  if (host === undefined || port === undefined) return [`A proxy needs "${proxy}host" and "${proxy}port".`];
  if (password !== undefined && user === undefined) return [`"${proxy}password" needs "${proxy}user".`];
  // Older versions ignore the `proxyEnv` option, and would connect directly.
  return /^24\.[0-4]\./.test(process.versions.node) ? [`"${proxy}host" needs Node 24.5 or later.`] : [];
}

/**
 * Returns undefined if no config needs a custom transport. A request throws ConnectorFailure if a store
 * cannot be loaded.
 */
export function createTransport(
  prefixes: TransportPrefixes,
  values: Readonly<Record<string, unknown>>,
): Transport | undefined {
  const tls = section(prefixes.tls, TLS_CONFIG_DEF, values) as TlsConfig;
  const proxy = section(prefixes.proxy, PROXY_CONFIG_DEF, values) as ProxyConfig;
  if ((tls['truststore.location'] ?? tls['keystore.location'] ?? tls.protocol ?? proxy.host) === undefined)
    return undefined;
  // Idle sockets do not keep the process alive, and the timeout closes them. The agents need no cleanup.
  const options = { keepAlive: true, timeout: 5000, proxyEnv: proxyEnvironment(proxy) };
  const plain = new http.Agent(options);
  let secure: Promise<http.Agent> | undefined;
  return async (url, init) => {
    if (new URL(url).protocol === 'http:') return send(http, plain, url, init);
    // The timeout of an agent also limits a proxy's response to CONNECT.
    secure ??= loadContext(prefixes.tls, tls).then(
      (secureContext) => new https.Agent({ ...options, secureContext }),
    );
    return send(https, await secure, url, init);
  };
}

function proxyEnvironment({ host, port, user, password }: ProxyConfig): http.ProxyEnv | undefined {
  if (host === undefined) return process.env.NODE_USE_ENV_PROXY === '1' ? process.env : undefined;
  const userInfo =
    user === undefined ? '' : `${encodeURIComponent(user)}:${encodeURIComponent(password ?? '')}@`;
  const url = `http://${userInfo}${host}:${port}`;
  return { HTTP_PROXY: url, HTTPS_PROXY: url };
}

const loadJks = () => import('jks-js');

async function loadContext(prefix: string, tls: TlsConfig): Promise<SecureContext> {
  const truststore = { location: tls['truststore.location'], password: tls['truststore.password'] };
  const keystore = {
    location: tls['keystore.location'],
    password: tls['keystore.password'],
    keyPassword: tls['key.password'],
  };
  try {
    const ca =
      truststore.location === undefined
        ? undefined
        : await loadTruststore(truststore, await readFile(truststore.location), loadJks);
    const keys =
      keystore.location === undefined ? {} : await loadKeystore(keystore, await readFile(keystore.location), loadJks);
    return createSecureContext({
      ...keys,
      // Node adds the CA certificates of a `pfx` to the trusted ones. They must not become trust anchors.
      ...(ca === undefined ? {} : { ca, allowPartialTrustChain: keys.pfx === undefined }),
      maxVersion: tls.protocol ?? 'TLSv1.3',
    });
  } catch (error) {
    throw new ConnectorFailure(`Cannot load the stores of "${prefix}*": ${errorMessage(error)}`, {
      cause: error,
    });
  }
}

async function send(
  client: Pick<typeof http, 'request'>,
  agent: http.Agent,
  url: string,
  init: RequestInit,
): Promise<Response> {
  const request = new Request(url, init);
  const body = request.body === null ? undefined : Buffer.from(await request.arrayBuffer());
  const { method } = request;
  const headers = { ...Object.fromEntries(request.headers), ...(body && { 'content-length': body.length }) };
  const response = await new Promise<IncomingMessage>((resolve, reject) => {
    client
      .request(url, { method, headers, agent, signal: init.signal ?? undefined }, resolve)
      .on('error', reject)
      .end(body);
  });
  const status = response.statusCode!;
  const hasBody = method !== 'HEAD' && ![204, 205, 304].includes(status);
  if (!hasBody) response.resume();
  return new Response(hasBody ? (Readable.toWeb(response) as ReadableStream<Uint8Array>) : null, { status });
}
