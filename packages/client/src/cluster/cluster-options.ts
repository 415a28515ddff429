// The options of a cluster connection, with their defaults.

import type { Clock, Dialer, Random } from '@moldau/runtime';
import type { NodeTlsOptions } from '@moldau/runtime/node/node-tls-network.ts';

import type { SaslOptions } from '../connection/sasl/sasl-options.ts';
import { clientError } from '../errors/kafka-error.ts';

export interface ClusterOptions {
  /** Where to begin: `host:port` of some brokers. The others are learned from them. */
  readonly brokers: readonly string[];
  /**
   * Speak TLS. `true`: the broker's certificate must be signed by an authority that Node trusts, for the host name that is connected to.
   * Else options of node:tls: `ca`, `cert` and `key` (a client certificate), `servername`, and so on.
   */
  readonly tls?: boolean | NodeTlsOptions | undefined;
  /** Log in. */
  readonly sasl?: SaslOptions | undefined;
  /** Default `moldau`. Shown in the broker's logs and metrics; quotas may go by it. */
  readonly clientId?: string;
  /** ms for a request with all it takes, unless it says otherwise. Default 30,000. */
  readonly requestTimeout?: number;
  /** ms to connect: TCP, TLS, authentication. Default 10,000. */
  readonly connectTimeout?: number;
  /**
   * ms after which an address that the cluster names for a broker, and that has never worked from here, makes requests to that broker fail for good. Default:
   * never, they wait as long as their own time lasts: the name of a broker that is just being added may be late.
   */
  readonly advertisedTimeout?: number;
  /** ms between two tries of what failed. Default 100 to 1,000. */
  readonly retryBackoff?: { readonly initial?: number; readonly max?: number };
  /** ms between two tries to connect to a broker. Default 50 to 1,000. */
  readonly reconnectBackoff?: { readonly initial?: number; readonly max?: number };
  /** ms after which metadata is asked for again. Default 300,000. */
  readonly metadataMaxAge?: number;
  /** ms after which a topic that nobody asks for is forgotten. Default 300,000. */
  readonly metadataIdle?: number;
  /** ms without any answer to Metadata after which only the bootstrap addresses are believed (KIP-1102). Default 300,000. */
  readonly rebootstrapAfter?: number;
  /**
   * Whether each new connection verifies that it reached the expected broker of the expected cluster (KIP-1242,
   * Kafka 4.4). Disable it behind a proxy that rewrites cluster or broker ids. Default true.
   */
  readonly clusterCheck?: boolean;
  /**
   * ms that `close` takes at most, with all that it waits for: handlers, last commits, records that are not acknowledged. Default 8,000: container platforms
   * end a process ten seconds after SIGTERM.
   */
  readonly closeTimeout?: number;
  /** ms without a request after which a connection is closed. Default 540,000, less than a broker's own 600,000. */
  readonly connectionIdle?: number;
  /** The largest answer that is taken, in bytes. Default 128 MiB. */
  readonly maxResponseBytes?: number;
  /** Requests that may be unanswered on one connection; more wait. Default 100. */
  readonly maxInFlight?: number;
  /** Closes the client when it is aborted, as `close` does: a `connect` in a program's shutdown signal ends in good order. */
  readonly signal?: AbortSignal | undefined;
  /** What stands for the outside world; for tests. */
  readonly runtime?: { readonly clock?: Clock; readonly random?: Random; readonly network?: Dialer };
}

/** The options with defaults for those not given. */
export interface ClusterSettings {
  readonly bootstrap: readonly { readonly host: string; readonly port: number }[];
  readonly clientId: string;
  readonly requestTimeout: number;
  readonly connectTimeout: number;
  readonly advertisedTimeout: number;
  readonly retryBackoff: { readonly initial: number; readonly max: number };
  readonly reconnectBackoff: { readonly initial: number; readonly max: number };
  readonly metadataMaxAge: number;
  readonly metadataIdle: number;
  readonly rebootstrapAfter: number;
  readonly clusterCheck: boolean;
  readonly closeTimeout: number;
  readonly connectionIdle: number;
  readonly maxResponseBytes: number;
  readonly maxInFlight: number;
}

const DEFAULT_PORT = 9092;

/** @throws KafkaError INVALID_ARGUMENT */
export function clusterSettings(options: ClusterOptions): ClusterSettings {
  if (!Array.isArray(options.brokers) || options.brokers.length === 0) {
    const what =
      typeof (options.brokers as unknown) === 'string' ? 'is a string; it must be a list' : 'names no broker';
    throw clientError('INVALID_ARGUMENT', `\`brokers\` ${what}`, {
      hint: "Give at least one address, as in `brokers: ['localhost:9092']`.",
    });
  }
  const { clientId = 'moldau' } = options;
  if (typeof clientId !== 'string')
    throw clientError('INVALID_ARGUMENT', `\`clientId\` is ${typeof clientId}; it must be a string`);
  return {
    bootstrap: options.brokers.map((address) => parseAddress(String(address))),
    clientId,
    // Some requests carry it, as a whole number of 32 bits.
    requestTimeout: Math.min(2 ** 31 - 1, Math.ceil(time('requestTimeout', options.requestTimeout, 30_000))),
    connectTimeout: time('connectTimeout', options.connectTimeout, 10_000),
    advertisedTimeout: time('advertisedTimeout', options.advertisedTimeout, Infinity),
    retryBackoff: {
      initial: time('retryBackoff.initial', options.retryBackoff?.initial, 100),
      max: time('retryBackoff.max', options.retryBackoff?.max, 1_000),
    },
    reconnectBackoff: {
      initial: time('reconnectBackoff.initial', options.reconnectBackoff?.initial, 50),
      max: time('reconnectBackoff.max', options.reconnectBackoff?.max, 1_000),
    },
    metadataMaxAge: time('metadataMaxAge', options.metadataMaxAge, 300_000),
    metadataIdle: time('metadataIdle', options.metadataIdle, 300_000),
    rebootstrapAfter: time('rebootstrapAfter', options.rebootstrapAfter, 300_000),
    clusterCheck: options.clusterCheck ?? true,
    closeTimeout: time('closeTimeout', options.closeTimeout, 8_000),
    connectionIdle: time('connectionIdle', options.connectionIdle, 540_000),
    maxResponseBytes: count('maxResponseBytes', options.maxResponseBytes, 128 * 1024 * 1024),
    maxInFlight: count('maxInFlight', options.maxInFlight, 100),
  };
}

/** `host:port`, `host`, `[::1]:9092`, and with a listener's name in front as brokers print it: `PLAINTEXT://host:port`. */
function parseAddress(text: string): { host: string; port: number } {
  const match = /^(?:[A-Za-z_]+:\/\/)?(?:\[([^\]]+)\]|([^\s:/[\]]+))(?::(\d+))?$/.exec(text.trim());
  const host = match?.[1] ?? match?.[2];
  const port = match?.[3] === undefined ? DEFAULT_PORT : Number(match[3]);
  if (host === undefined || port < 1 || port > 65_535) {
    throw clientError('INVALID_ARGUMENT', `\`${text}\` is no address of a broker`, {
      hint: 'An address is `host:port`, such as `localhost:9092`.',
    });
  }
  return { host, port };
}

function time(name: string, value: number | undefined, otherwise: number): number {
  if (value === undefined) return otherwise;
  if (typeof value === 'number' && value >= 0) return value;
  throw clientError(
    'INVALID_ARGUMENT',
    `\`${name}\` is ${String(value)}, which is no number of milliseconds`,
  );
}

function count(name: string, value: number | undefined, otherwise: number): number {
  if (value === undefined) return otherwise;
  if (Number.isSafeInteger(value) && value > 0) return value;
  throw clientError('INVALID_ARGUMENT', `\`${name}\` is ${String(value)}; it must be a whole number above 0`);
}
