// `moldau serve --secure`: derives the broker's security configs from its security directory, creates the
// admin user and renews the broker certificate before it expires.
//
// The broker gets TLS with its own certificate, SCRAM authentication, deny-by-default ACLs and the super user
// "admin".
//
// Invariant: configs that the user sets override these defaults. The exception is the listener, which
// --secure always defines.
import { createHmac } from 'node:crypto';
import type { RunningBrokers } from '@moldau/broker';
import { ensureUser } from '@moldau/broker/first-user.ts';
import type { BrokerSettings } from '@moldau/broker/settings/broker-settings.ts';
import type { Logger } from '@moldau/broker/telemetry/logger.ts';
import type { Address, Clock } from '@moldau/runtime';
import { howToConnect, writeConnectFiles } from './connect-files.ts';
import { ADMIN, ownHosts, SecurityFolder } from './security-folder.ts';

const PROTOCOL = 'SASL_SSL';
/** How often to check whether the certificate is near expiry. */
export const LOOK_MS = 12 * 3_600_000;

export interface SecureServing {
  /** `key=value` defaults that the user's configs override. */
  readonly settings: readonly string[];
  /**
   * Creates the admin user and the client configs. Call it once the brokers run; no client can authenticate
   * before then.
   * @throws Error if the admin user already exists and its password is not in the security directory
   */
  started(running: RunningBrokers): Promise<void>;
}

/** Returns an error message if the configs conflict with --secure. */
export function secureProblem({ given }: BrokerSettings): string | undefined {
  const own = ['listeners', 'advertised.listeners'].find((name) => given.has(name));
  return own === undefined
    ? undefined
    : `--secure defines the listener. Remove the config ${own} and use --listen and --advertise instead.`;
}

export function secureServing(options: {
  readonly data: string;
  readonly listen: Address;
  readonly advertise: Address | undefined;
  readonly clock: Clock;
  readonly logger: Logger;
}): SecureServing {
  const { data, listen, advertise, clock, logger } = options;
  const folder = new SecurityFolder(data);
  const hosts = ownHosts(listen.host, advertise?.host);
  const knowsAdmin = folder.hasPassword;
  const isNew = folder.prepare(hosts, clock.now());
  return {
    settings: [
      `listeners=${PROTOCOL}://${written(listen)}`,
      ...(advertise === undefined ? [] : [`advertised.listeners=${PROTOCOL}://${written(advertise)}`]),
      'ssl.keystore.type=PEM',
      `ssl.keystore.location=${folder.file('broker.pem')}`,
      'ssl.truststore.type=PEM',
      `ssl.truststore.location=${folder.file('ca.pem')}`,
      'sasl.enabled.mechanisms=SCRAM-SHA-512,SCRAM-SHA-256',
      'authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer',
      `super.users=User:${ADMIN}`,
      `delegation.token.secret.key=${tokenKey(folder)}`,
    ],
    async started(running) {
      const [first] = running.brokers;
      const isMade = first !== undefined && (await ensureUser(first, ADMIN, folder.password));
      if (!isMade && !knowsAdmin) {
        folder.forget(isNew);
        throw new Error(unknownAdmin(folder));
      }
      const broker = written(advertise ?? reachable(running.addresses[0] ?? listen));
      writeConnectFiles(folder, broker);
      if (isNew) process.stderr.write(howToConnect(folder, broker));
      keepFresh(folder, hosts, clock, logger);
    },
  };
}

/** Derives the delegation token key from the CA key, so that all brokers with the same CA agree on it. */
const tokenKey = ({ authority }: SecurityFolder): string =>
  createHmac('sha256', authority.key).update('delegation tokens').digest('base64url');

const unknownAdmin = ({ path }: SecurityFolder): string =>
  `the user "${ADMIN}" already exists, but its password is not in ${path}. ` +
  `In a cluster, copy ca.pem, ca.key and admin.password there from the security directory of another broker, so that all brokers share one CA. ` +
  `Otherwise, write the password to ${path}/admin.password. Then restart the broker.`;

/** Renews the certificate periodically. The broker reloads it when the file changes. */
function keepFresh(folder: SecurityFolder, hosts: readonly string[], clock: Clock, logger: Logger): void {
  clock.setTimer(LOOK_MS, () => {
    try {
      if (folder.renew(hosts, clock.now()))
        logger.info(
          { event: 'tls.certificate_renewed', validUntil: folder.certificate.validToDate.toISOString() },
          'broker certificate was near expiry and has been renewed',
        );
    } catch (error) {
      logger.error({ event: 'tls.certificate_renewal_failed', err: error }, 'broker certificate renewal failed');
    }
    keepFresh(folder, hosts, clock, logger);
  });
}

/** Maps a wildcard listen address to localhost. */
function reachable({ host, port }: Address): Address {
  return { host: ['0.0.0.0', '::', ''].includes(host) ? 'localhost' : host, port };
}

function written({ host, port }: Address): string {
  return host.includes(':') ? `[${host}]:${port}` : `${host}:${port}`;
}
