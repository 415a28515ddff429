// The option `standbyOf`: a new node waits for its primary, and gets the cluster id and the secrets from it.
//
//   join -> security/ -> joining.json -> the broker stores its mirror -> joining.json is removed
//
// Invariants:
// - A startup can be interrupted after any step, and never continues as a cluster of its own.
// - Afterwards, neither the primary's address nor the token is used. The data directory has the node's role.
import { X509Certificate } from 'node:crypto';
import { existsSync, mkdirSync, readFileSync, rmSync } from 'node:fs';
import type { BrokerConfig } from '@moldau/broker/config';
import { checkDataFormat, RESTORE_DIRECTORY } from '@moldau/broker/data-directory';
import { KafkaError } from '@moldau/client';
import { type Admission, join, parseJoinToken } from '@moldau/mirror/join';
import { sleep } from '@moldau/primitives';
import { newMirrorSasl, newMirrorTls } from '@moldau/protocol/messages/alter-mirror';
import { type JoinedPrimary, MirrorError } from '@moldau/protocol/mirror';
import { formatAddress } from '@moldau/runtime';
import { NodeDisk } from '@moldau/runtime/node/files';
import { writePrivateFile } from '@moldau/runtime/node/private-file';
import type { HostDeps } from '../brokers/broker-host.ts';
import type { ServerOptions } from '../server-options.ts';
import { ADMIN, getCertificateHosts, SecurityDirectory } from './security-directory.ts';

const STATE_FILE = 'joining.json';
const SECRET_FILES = ['ca.key', 'next-ca.key', 'token.key', 'encoder.key', 'admin.password'];
const MECHANISMS = ['SCRAM-SHA-512', 'SCRAM-SHA-256', 'PLAIN'] as const;
const ATTEMPT_MS = 5000;
const PAUSE_MS = 1000;
const LOG_INTERVAL_MS = 60_000;
const NEW_TOKEN = 'Run "moldau standby token" on the primary, and pass its output with --join-token-file.';

interface JoinState {
  readonly clusterId: string;
  readonly login: { readonly user: string; readonly password: string } | undefined;
}

/**
 * Resolves to `stored` if the data directory is not new.
 *
 * @throws Error if the token is missing or rejected, or if `signal` is aborted
 */
export async function joinPrimary(
  options: ServerOptions,
  { data, config }: { readonly data: string; readonly config: BrokerConfig },
  deps: HostDeps,
): Promise<JoinedPrimary | 'stored'> {
  const path = `${data}/${STATE_FILE}`;
  const directory = new SecurityDirectory(data);
  const brokers = [formatAddress(options.standbyOf!)];
  if (!existsSync(path)) {
    if (existsSync(`${data}/metadata`) || existsSync(`${data}/${RESTORE_DIRECTORY}`)) return 'stored';
    if ((options.processes ?? 1) !== 1)
      throw new Error(
        'a cluster has one process until it has taken over. Add --processes after "moldau takeover".',
      );
    await checkDataFormat(new NodeDisk(), data);
    const { clusterId, secrets } = await awaitAdmission(options, config, deps);
    if ((config.clusterId ?? clusterId) !== clusterId)
      throw new Error(
        `moldau.cluster.id (CLUSTER_ID) is ${config.clusterId}, but the primary has ${clusterId}. Remove it.`,
      );
    mkdirSync(secrets === undefined ? data : directory.path, { recursive: true, mode: 0o700 });
    // Another user can have created the directory during the wait.
    await new NodeDisk().checkOwner(data);
    if (secrets !== undefined) storeSecrets(directory, secrets, deps.clock.now());
    const state: JoinState = {
      clusterId,
      login: secrets && { user: secrets.user, password: secrets.password },
    };
    writePrivateFile(path, JSON.stringify(state));
    deps.logger.info({ event: 'standby.joined', primary: brokers[0], clusterId }, 'joined the primary');
  }
  const { clusterId, login } = JSON.parse(readFileSync(path, 'utf8')) as JoinState;
  if (login === undefined) {
    const { tls, sasl } = chooseOwnSecurity(options, config);
    const source = {
      brokers,
      tls: tls === undefined ? null : newMirrorTls(),
      sasl:
        sasl === undefined
          ? null
          : newMirrorSasl({ mechanism: sasl.mechanism, user: ADMIN, password: sasl.password }),
    };
    return { clusterId, source, sharedUsers: sasl === undefined ? [] : [ADMIN] };
  }
  const tls = newMirrorTls({ ca: readFileSync(directory.file('ca.pem')) });
  const sasl = newMirrorSasl({ mechanism: 'SCRAM-SHA-512', ...login });
  return { clusterId, source: { brokers, tls, sasl }, sharedUsers: [ADMIN] };
}

/** Call it once the brokers have started. */
export function finishJoin(data: string): void {
  rmSync(`${data}/${STATE_FILE}`, { force: true });
}

async function awaitAdmission(
  options: ServerOptions,
  config: BrokerConfig,
  { clock, logger }: HostDeps,
): Promise<Admission> {
  const { secure, signal } = options;
  const brokers = [formatAddress(options.standbyOf!)];
  const silent = { info() {}, warn() {}, error() {} };
  const advice =
    options.cluster === undefined ? '' : ' Only the first process of a cluster needs --standby-of.';
  let nextLogMs = 0;
  for (;;) {
    signal?.throwIfAborted();
    const security = secure === true ? readToken(options) : chooseOwnSecurity(options, config);
    let reason = `The file ${options.joinTokenFile} is missing or empty. ${NEW_TOKEN}`;
    try {
      if (security !== undefined)
        return await join({ brokers, ...security, logger: silent }, { timeout: ATTEMPT_MS, signal });
    } catch (cause) {
      if (!(cause instanceof KafkaError || cause instanceof MirrorError)) throw cause;
      // Without a token, the operator can still correct the admin's password on the primary.
      if (secure === true && cause instanceof KafkaError && cause.code === 'SASL_AUTHENTICATION_FAILED')
        throw new Error(
          `the join token has expired, was revoked, or another standby has used it. ${NEW_TOKEN}${advice}`,
          { cause },
        );
      reason = cause.message;
    }
    if (clock.monotonic() >= nextLogMs) {
      nextLogMs = clock.monotonic() + LOG_INTERVAL_MS;
      logger.warn(
        { event: 'standby.waiting', primary: brokers[0], reason: reason + advice },
        'cannot join the primary, will retry',
      );
    }
    await sleep(clock, PAUSE_MS, signal);
  }
}

/** Without --secure, both nodes have the same listeners and admin password. Node's default CAs apply. */
function chooseOwnSecurity({ standbyOf, users = [] }: ServerOptions, config: BrokerConfig) {
  const listener =
    config.listeners.find(({ address }) => address?.port === standbyOf!.port) ?? config.peerListener;
  const tls = listener.tls && {};
  if (listener.sasl === undefined) return { tls, sasl: undefined };
  const { mechanisms } = listener.sasl;
  const mechanism = MECHANISMS.find((each) => mechanisms.some(({ name }) => name === each));
  const password = users.find(({ name }) => name === ADMIN)?.password;
  if (mechanism !== undefined && password !== undefined)
    return { tls, sasl: { mechanism, username: ADMIN, password } };
  throw new Error(
    `--standby-of needs --admin-password-file, and SCRAM or PLAIN on the listener ${listener.name}. Otherwise ` +
      'start without it, and run "moldau mirror create standby --standby --from ...".',
  );
}

/** Returns undefined while the file has no token, which only a running primary can create. */
function readToken({ joinTokenFile: path }: ServerOptions): ReturnType<typeof parseJoinToken> {
  if (path === undefined) throw new Error(`a new standby with --secure needs a join token. ${NEW_TOKEN}`);
  const text = existsSync(path) ? readFileSync(path, 'utf8').trim() : '';
  const token = parseJoinToken(text);
  if (token === undefined && text !== '')
    throw new Error(`${path} does not have a complete join token. ${NEW_TOKEN}`);
  return token;
}

function storeSecrets(
  directory: SecurityDirectory,
  { files }: NonNullable<Admission['secrets']>,
  nowMs: number,
): void {
  const texts = new Map(files.map(({ name, text }) => [name, text]));
  for (const name of SECRET_FILES) {
    if (texts.has(name)) directory.write(name, texts.get(name)!);
    else directory.remove(name);
  }
  directory.write('ca.pem', texts.get('ca.pem')!, 0o644);
  // After a takeover, the names that clients use for the primary lead here.
  directory.renew(getCertificateHosts(new X509Certificate(texts.get('broker.pem')!)), nowMs);
}
