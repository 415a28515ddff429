// Describes how the built-in console reaches the brokers and logs users in. The module is loaded at the
// console's first request.
//
// Invariant: the description contains no credential or private key with which the console could authenticate.
import { createHash, createHmac } from 'node:crypto';
import { isObsolete, isRevoked, type Revocable, type RevocationList, revoke } from '@moldau/primitives';
import type { Address } from '@moldau/runtime';
import { NodeDisk } from '@moldau/runtime/node/files';
import type { BrokerContext } from '../../api/context.ts';
import type { SaslConfig } from '../../config/sasl-config.ts';
import type { TlsConfig } from '../../config/tls-config.ts';
import { findEndpoint, type MetadataImage } from '../../metadata-image/image.ts';
import { findCredentials } from '../../security/scram-credentials.ts';
import { listCertificates, loadCertificates } from '../../security/tls/certificate-store.ts';
import { readStoreFiles } from '../../security/tls/listener-certificates.ts';
import type { RunningBrokers } from '../start-brokers.ts';

/** It can be serialized as JSON. */
export interface BrokerAccess {
  /** The brokers of this process. */
  readonly localBrokers: readonly { readonly bound: Address; readonly advertised: Address }[];
  /** True if `localBrokers` run in child processes. The console then outlives their sockets. */
  readonly isSupervised?: boolean;
  /** Undefined without TLS. The certificates are in PEM format. */
  readonly tls:
    | {
        /** The certificates that brokers are verified against. */
        readonly trusted: readonly string[];
        /** The certificate that `localBrokers` present. */
        readonly own: string | undefined;
      }
    | undefined;
  /** Undefined if the listener does not use SASL. */
  readonly login: ReturnType<typeof describeLogin> | undefined;
  readonly superUsers: readonly string[];
}

/** What the console checks at each request of a user. */
export interface UserAccess {
  /**
   * Changes when a SCRAM credential of the user is added, replaced or deleted, and whenever the user's
   * password in `sasl.jaas.config` may have changed. All brokers agree on it.
   */
  readonly credentialVersion: string;
  readonly logouts: RevocationList | undefined;
}

const toUserName = (principal: string): string => principal.replace(/^User:/, '');

export class ConsoleAccess {
  readonly #running: RunningBrokers;
  readonly #context: BrokerContext;
  /** Sessions that depend on it end when the process restarts. */
  readonly #processSecret: string;
  #restricted: { readonly acls: MetadataImage['acls']; readonly users: readonly string[] } | undefined;

  /** `running.consoleListener` must be defined. */
  constructor(running: RunningBrokers) {
    this.#running = running;
    this.#context = running.brokers[0]!.context;
    this.#processSecret = Buffer.from(this.#context.random.bytes(32)).toString('hex');
  }

  /** @throws CertificateError if the listener's keystore or truststore cannot be read */
  async describe(): Promise<BrokerAccess> {
    const context = this.#context;
    const { config: listener, addresses } = this.#running.consoleListener!;
    const { tls, sasl } = context.config.listeners.find(({ name }) => name === listener.name) ?? listener;
    return {
      localBrokers: this.#running.brokers.map(({ id }, i) => {
        const [bound, broker] = [addresses[i]!, context.metadata.image.brokers.get(id)];
        return { bound, advertised: (broker && findEndpoint(broker, listener.name)) ?? bound };
      }),
      tls: tls && (await describeTls(tls)),
      login: sasl && describeLogin(sasl, context, this.#processSecret),
      superUsers: Array.from(context.config.superUsers, toUserName),
    };
  }

  describeUser(user: string): UserAccess {
    const { image } = this.#context.metadata;
    const credentials = findCredentials(image, user).map((each) => [each.storedKey, each.createdVersion]);
    // A static password changes only when a broker starts, and nothing records the change. Each start in a
    // cluster increases `runs`. A single process also starts if a full disk prevents that write.
    const start = this.#context.clusterSecret === undefined ? this.#processSecret : image.runs;
    const isStatic =
      !image.staticOverrides.has(user) && (credentials.length === 0 || this.#hasStaticPassword(user));
    const credentialVersion = createHash('sha256')
      .update(JSON.stringify(isStatic ? [start, credentials] : credentials))
      .digest('base64url');
    return { credentialVersion, logouts: image.logouts.get(user) };
  }

  /**
   * Ends a session on every broker, and deletes the logouts whose sessions have expired.
   *
   * @throws MetadataError (rejects)
   */
  async logOut(user: string, session: Revocable): Promise<void> {
    const { metadata, clock } = this.#context;
    await metadata.propose(({ logouts }) => {
      if (isRevoked(logouts.get(user), session)) return { changes: [], response: undefined };
      const added = [{ user, ...revoke(logouts.get(user), session) }];
      const removed = [...logouts.keys()].filter((name) => isObsolete(logouts.get(name)!, clock.now()));
      return { changes: [{ kind: 'logouts-changed', added, removed }], response: undefined };
    });
  }

  /** Returns the users that have an ACL for a specific host. `*` stands for all users. */
  hostRestrictedUsers(): readonly string[] {
    const { acls } = this.#context.metadata.image;
    if (this.#restricted?.acls !== acls) {
      const { authorizerEnabled } = this.#context.config;
      const restricted = acls.values().filter(({ host }) => authorizerEnabled && host !== '*');
      const users = new Set(restricted.map(({ principal }) => toUserName(principal)));
      this.#restricted = { acls, users: [...users] };
    }
    return this.#restricted.users;
  }

  #hasStaticPassword(user: string): boolean {
    const { config, staticConfig } = this.#context;
    return [...config.listeners, ...staticConfig.listeners].some(({ sasl }) => sasl?.plainUsers?.has(user));
  }
}

function describeLogin({ mechanisms, oauth }: SaslConfig, context: BrokerContext, processSecret: string) {
  const { tokens, console } = context.staticConfig;
  const { clientId, clientSecret, parameters } = console.oidc;
  const issuer = oauth?.expectedIssuer;
  const shared = context.clusterSecret ?? (tokens.secretKey || processSecret);
  return {
    mechanisms: mechanisms.map(({ name }): string => name),
    secret: createHmac('sha256', shared).update('console sessions').digest('base64url'),
    oidc: issuer && clientId ? { issuer, clientId, clientSecret, parameters } : undefined,
    userClaim: oauth?.userClaim,
  };
}

async function describeTls(tls: TlsConfig): Promise<BrokerAccess['tls']> {
  const files = await readStoreFiles(tls, new NodeDisk());
  const { own } = await loadCertificates(tls, files);
  return { trusted: await listCertificates(tls, files), own: own?.toString() };
}
