// Turns a parsed URL into the driver's options, and connects with or without TLS as the URL says.
//
// Invariant: unless the URL says otherwise, only a server on loopback or a Unix socket has a route without
// TLS, or without a check of its certificate. The host's text decides that, and never DNS.

import { createPrivateKey } from 'node:crypto';
import { BlockList, isIP } from 'node:net';
import type { ConnectionOptions } from 'node:tls';
import type { ClientConfig } from 'pg';
import type { ChannelBindingConfig } from './channel-binding.ts';
import { type PostgresUrl, PostgresUrlError, type TlsSettings } from './postgres-url.ts';

export interface PostgresServer<Route = ClientConfig> {
  /** `host:port/database`, without credentials. */
  readonly name: string;
  /** The one or two ways to connect, in order of preference. `connectToServer()` changes the order. */
  readonly routes: Route[];
}

type ReadFile = (path: string) => Promise<Buffer>;

/** The SQLSTATE with which pg_hba.conf rejects a kind of connection. */
const INVALID_AUTHORIZATION = '28000';
const CERTIFICATE_ERRORS = /CERT|SELF_SIGNED|UNABLE_TO_VERIFY|^ERR_OSSL/;
const LOOPBACK = new BlockList();
LOOPBACK.addSubnet('127.0.0.0', 8);
LOOPBACK.addAddress('::1', 'ipv6');

/**
 * Reads the certificates and keys that the URL names, and returns its servers.
 *
 * @param config the caller's options for the driver: the credentials and the timeouts
 * @throws PostgresUrlError if a file cannot be used
 */
export async function loadServers(
  url: PostgresUrl,
  config: ClientConfig,
  readFile: ReadFile,
): Promise<PostgresServer[]> {
  const { level, negotiation, channelBinding } = url.tls;
  const withoutTls = { ssl: false, sslnegotiation: 'postgres' } as const;
  const files = level === 'off' ? {} : await loadTlsFiles(url.tls, readFile);
  const withTls = (isVerified: boolean): ChannelBindingConfig => ({
    ssl: {
      ...files,
      rejectUnauthorized: isVerified || files.ca !== undefined,
      ...(!isVerified && { checkServerIdentity: () => undefined }),
    },
    sslnegotiation: negotiation,
    enableChannelBinding: channelBinding !== 'disable',
    requireChannelBinding: channelBinding === 'require',
  });
  const chooseRoutes = (host: string): readonly ClientConfig[] => {
    if (level === 'off') return [withoutTls];
    if (level !== 'default' || !isLocal(host)) return [withTls(level !== 'encrypted')];
    if (channelBinding === 'require') return [withTls(false)];
    return host.startsWith('/') ? [withoutTls] : [withTls(false), withoutTls];
  };
  const { database } = url;
  return url.servers.map(({ host, port }) => ({
    name: `${host}:${port}/${database ?? ''}`,
    routes: chooseRoutes(host).map((route) => ({ ...config, host, port, database, ...route })),
  }));
}

/**
 * Connects through the preferred route, or else through the other one, which then becomes the preferred
 * route.
 *
 * @throws the error of `connect`
 */
export async function connectToServer<Route, Connection>(
  { routes }: PostgresServer<Route>,
  connect: (route: Route) => Promise<Connection>,
): Promise<Connection> {
  const [preferred, fallback] = routes as [Route, Route?];
  try {
    return await connect(preferred);
  } catch (error) {
    if (fallback === undefined || !(lacksTls(error) || sqlState(error) === INVALID_AUTHORIZATION))
      throw error;
    const connection = await connect(fallback).catch((fallbackError: unknown) => {
      throw lacksTls(fallbackError) ? error : fallbackError;
    });
    routes.splice(0, 2, fallback, preferred);
    return connection;
  }
}

/**
 * Returns what the operator can do if a connection has failed because of TLS. Otherwise returns undefined.
 */
export function findTlsAdvice(error: unknown): string | undefined {
  if (lacksTls(error))
    return 'Enable TLS on the server. If you trust the network, set sslmode=disable instead, as in postgres://host/database?sslmode=disable.';
  const { code } = (error ?? {}) as { code?: unknown };
  if (code === 'CHANNEL_BINDING_FAILED')
    return 'Let the server authenticate the user with scram-sha-256, or remove channel_binding from the URL.';
  if (sqlState(error) !== undefined || !CERTIFICATE_ERRORS.test(String(code))) return undefined;
  if (code === 'ERR_TLS_CERT_ALTNAME_INVALID')
    return (
      'Use a host name that the certificate has. If it has none, as can be on Cloud SQL, name the ' +
      "server's own CA file in sslrootcert and set sslmode=no-verify, which then checks only the CA."
    );
  if (code === 'CERT_HAS_EXPIRED' || code === 'CERT_NOT_YET_VALID')
    return "Renew the server's certificate, or correct this machine's clock.";
  return (
    'Name the CA file of the server in sslrootcert, as in postgres://host/database?sslrootcert=ca.pem. ' +
    'Amazon RDS, Cloud SQL and Supabase offer it for download, and a self-signed certificate is its own CA. ' +
    'If you trust the network, sslmode=no-verify encrypts without a check.'
  );
}

/** Returns the SQLSTATE of an error that the server sent, or undefined for any other error. */
export function sqlState(error: unknown): string | undefined {
  const { code, severity } = (error ?? {}) as { code?: unknown; severity?: unknown };
  return typeof code === 'string' && typeof severity === 'string' ? code : undefined;
}

function isLocal(host: string): boolean {
  const family = isIP(host);
  if (family !== 0) return LOOPBACK.check(host, family === 6 ? 'ipv6' : 'ipv4');
  return host.startsWith('/') || host.toLowerCase() === 'localhost';
}

/** The driver gives this error no code. */
function lacksTls(error: unknown): boolean {
  return error instanceof Error && error.message === 'The server does not support SSL connections';
}

async function loadTlsFiles(tls: TlsSettings, readFile: ReadFile): Promise<ConnectionOptions> {
  const { rootCertFile, certFile, keyFile, keyPassword } = tls;
  const options: ConnectionOptions = {};
  try {
    if (rootCertFile !== undefined) options.ca = await readFile(rootCertFile);
    if (certFile !== undefined) options.cert = await readFile(certFile);
    if (keyFile === undefined) return options;
    const key = await readFile(keyFile);
    const passphrase = keyPassword === undefined ? {} : { passphrase: keyPassword };
    if (/\.(?:p12|pfx)$/.test(keyFile)) return { ...options, ...passphrase, pfx: key };
    // The JDBC driver expects PKCS #8 in DER form, and libpq expects PEM.
    const format = key.includes('-----BEGIN') ? 'pem' : 'der';
    const parsed = createPrivateKey({ key, format, type: 'pkcs8', ...passphrase });
    return { ...options, key: parsed.export({ format: 'pem', type: 'pkcs8' }) };
  } catch (cause) {
    const reason = cause instanceof Error ? cause.message : String(cause);
    throw new PostgresUrlError(`The file of sslrootcert, sslcert or sslkey cannot be used: ${reason}`, {
      cause,
    });
  }
}
