// The options of `startServer()`. Most of them are also flags of `moldau serve`: serve-flags.ts has their
// defaults and ranges.
import type { LogLevel } from '@moldau/broker/log-level';
import type { Address } from '@moldau/runtime';

/**
 * An option has the meaning of the flag of `moldau serve` with the same name: `connectDir` is --connect-dir.
 * Error messages name the flags.
 */
export interface ServerOptions {
  /** The data directory, which is created if it is missing. Default: the config `log.dirs`, or ./data. */
  readonly data?: string | undefined;
  /**
   * The address of the first broker. Other brokers use the next higher ports, and port 0 picks free ports.
   * Default: the config `listeners`, or localhost:9092.
   */
  readonly listen?: Address | undefined;
  /** The address that clients and other brokers connect to, if it differs from `listen`. */
  readonly advertise?: Address | undefined;
  /** The rack or availability zone of this machine. */
  readonly rack?: string | undefined;
  /** The number of brokers in each process. Default: 1. */
  readonly brokers?: number | undefined;
  /** Whether records are acknowledged once they are on disk, or in the page cache. Default: `fsync`. */
  readonly durability?: 'fsync' | 'os' | undefined;
  /** The path of a file in the format of Kafka's server.properties. The flag is --config. */
  readonly configFile?: string | undefined;
  /** Broker configs that override `configFile`, by key or as `key=value` strings. The flag is --set. */
  readonly config?: Readonly<Record<string, string | number | boolean>> | readonly string[] | undefined;

  /** Enables TLS, SASL authentication and ACLs, and creates the user "admin". See `Server.security`. */
  readonly secure?: boolean | undefined;
  /** With `secure`, gives "admin" the password in the security directory, even if the user was removed. */
  readonly resetAdmin?: boolean | undefined;
  /**
   * Lets the server start without the TLS, the authentication or the ACLs that its data has had. Such a start
   * otherwise fails. Pass it once, because the data then forgets them.
   */
  readonly resetSecurity?: boolean | undefined;
  /** SCRAM users to create before the server is ready. */
  readonly users?: readonly StartupUser[] | undefined;

  /** The URL of the PostgreSQL database that coordinates a cluster. Default: the local engine. */
  readonly cluster?: string | undefined;
  /** The bucket for a cluster's records: s3://name/prefix (or gs://, az://). Default: PostgreSQL. */
  readonly bucket?: string | undefined;
  /** The endpoint of an S3-compatible object store, for `bucket` or `backup`. */
  readonly s3Endpoint?: string | undefined;
  /** How long a cluster's broker may be unresponsive before failover, in ms. Default: 6000. */
  readonly lease?: number | undefined;
  /** Serves a restored copy of a cluster's database, without running connectors or modifying the bucket. */
  readonly readOnly?: boolean | undefined;
  /** The number of broker processes of a cluster. With more than one, all are child processes. Default: 1. */
  readonly processes?: number | 'auto' | undefined;

  /** The location of a single node's continuous backup: s3://name/prefix (or gs://, az://) or a directory. */
  readonly backup?: string | undefined;
  /** How far back the backup can be restored, in ms. Default: 7 days. */
  readonly backupRetention?: number | undefined;
  /** The key that encrypts the backup, which otherwise omits all secrets. `secure` requires it. */
  readonly backupKey?: string | undefined;

  /**
   * Makes a new node or cluster the target of a move from this node, for which the startup waits. A data
   * directory that has joined keeps its role, also after a takeover.
   */
  readonly moveFrom?: Address | undefined;
  /** With `secure`, the path of the output of "moldau move token". Only a new target reads it. */
  readonly moveTokenFile?: string | undefined;

  /**
   * The address for the console, the schema registry, connectors, health checks and metrics. Default:
   * localhost:9080, or a free port if that port is in use.
   */
  readonly http?: Address | 'off' | undefined;
  /** The host names that HTTP clients use. */
  readonly httpAllowHost?: readonly string[] | undefined;
  /** With `auto`, the HTTP listener uses TLS if the broker's first listener does. Default: `auto`. */
  readonly httpTls?: 'auto' | 'off' | undefined;
  /** The path of a certificate chain (PEM) for HTTPS. */
  readonly httpTlsCert?: string | undefined;
  /** The path of the private key (PEM) for `httpTlsCert`. */
  readonly httpTlsKey?: string | undefined;
  /** With an address, the schema registry is also served at its root. Default: `on`. */
  readonly schemaRegistry?: Address | 'on' | 'off' | undefined;

  /** The web console and the HTTP API, which run in a child process. Default: `on`. */
  readonly console?: 'on' | 'read-only' | 'off' | undefined;
  /** `anonymous` serves other machines without a login. `host-acls` admits users whose ACLs name a host. */
  readonly consoleAllow?: readonly ('anonymous' | 'host-acls')[] | undefined;
  /** The URL of a Connect worker that the console manages instead of the built-in one. */
  readonly connectUrl?: string | undefined;

  /**
   * Runs connectors in a child process. With `auto`, they do not run if other machines can connect without
   * authentication. Default: `auto`.
   */
  readonly connect?: 'auto' | 'on' | 'off' | undefined;
  /** The only directory that connectors may use. Default: "connect" in `data`, and none in a cluster. */
  readonly connectDir?: string | undefined;
  /** The memory limit of all connectors, in MiB. Default: a fifth of the memory, from 320 to 4096. */
  readonly connectMemory?: number | undefined;
  /**
   * The NameNodes, as `https://host:port`, at which connectors may log in with the Kerberos keytab in
   * KRB5_CLIENT_KTNAME. Default: none.
   */
  readonly allowCredentialsFor?: readonly string[] | undefined;
  /**
   * The address that the collectors (`connector.class: http`) share. It is bound only while there is one.
   * Default: port 9070 on the host of `http`.
   */
  readonly collector?: Address | undefined;
  /** The proxies whose X-Forwarded-For the collectors use: addresses, ranges or `private`. Default: none. */
  readonly collectorTrustedProxies?: readonly string[] | undefined;
  /** The paths of further files that `connectDir` must not contain. */
  readonly secretFiles?: readonly string[] | undefined;

  /** The minimum level of the log on stderr. Default: `warn`. */
  readonly logLevel?: LogLevel | undefined;
  /**
   * Tunes V8's garbage collection for a broker. This affects the whole process, and `close()` does not undo
   * it. Default: false.
   */
  readonly tuneHeap?: boolean | undefined;
  /**
   * Called at once if the brokers cannot go on, for example after a failed fsync. The server then closes, and
   * `stopped` rejects. `moldau serve` exits here.
   */
  readonly onFatal?: ((error: Error) => void) | undefined;
  /** Closes the server when it is aborted. A startup in progress finishes first. */
  readonly signal?: AbortSignal | undefined;
}

/** A SCRAM user. By default, the password is not stored if the user exists or was removed. */
export interface StartupUser {
  readonly name: string;
  readonly password: string;
  /**
   * If true, a user that was removed or has another password gets this password. With `unless-overridden`,
   * that excludes a user whose configured password an operator has overridden.
   */
  readonly replace?: boolean | 'unless-overridden' | undefined;
}

/** What the option `secure` has set up. */
export interface ServerSecurity {
  /** Has ca.pem, admin.password and client configs. Its client.mjs exports options for `connect()`. */
  readonly directory: string;
  /** The address in those client configs, as `host:port`. It is one of this machine, and not `advertise`. */
  readonly broker: string;
  /** True if this startup has created the CA. */
  readonly isNewCa: boolean;
}
