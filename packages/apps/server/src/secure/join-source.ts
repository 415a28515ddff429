// The option `moveFrom`: a new node waits for its source, and gets the cluster id and the secrets from it.
//
//   join -> security/ -> joining.json -> the broker stores its mirror -> joining.json is removed
//
// Invariants:
// - A startup can be interrupted after any step, and never continues as a cluster of its own.
// - Afterwards, neither the source's address nor the token is used. The data directory has the node's role.
import { X509Certificate } from 'node:crypto';
import { existsSync, mkdirSync, readFileSync, rmSync } from 'node:fs';
import type { BrokerConfig } from '@moldau/broker/config';
import { checkDataFormat, RESTORE_DIRECTORY } from '@moldau/broker/data-directory';
import { KafkaError } from '@moldau/client';
import { type Admission, join, parseMoveToken } from '@moldau/mirror/join';
import { sleep } from '@moldau/primitives';
import { newMirrorSasl, newMirrorTls } from '@moldau/protocol/messages/alter-mirror';
import { type JoinedSource, MirrorError } from '@moldau/protocol/mirror';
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
const NEW_TOKEN = 'Run "moldau move token" on the source, and pass its output with --move-token-file.';

interface JoinState {
  readonly clusterId: string;
  readonly login: { readonly user: string; readonly password: string } | undefined;
}

/**
 * Resolves to `stored` if the data directory is not new.
 *
 * @throws Error if the token is missing or rejected, or if `signal` is aborted
 */
export async function joinSource(
  options: ServerOptions,
  { data, config }: { readonly data: string; readonly config: BrokerConfig },
  deps: HostDeps,
): Promise<JoinedSource | 'stored'> {
  const path = `${data}/${STATE_FILE}`;
  const directory = new SecurityDirectory(data);
  const brokers = [formatAddress(options.moveFrom!)];
  if (!existsSync(path)) {
    if (existsSync(`${data}/metadata`) || existsSync(`${data}/${RESTORE_DIRECTORY}`)) return 'stored';
    if ((options.processes ?? 1) !== 1)
      throw new Error(
        'a cluster has one process until its switch. Add --processes after "moldau move switch".',
      );
    await checkDataFormat(new NodeDisk(), data);
    const { clusterId, enforcesAcls, secrets } = await awaitAdmission(options, config, deps);
    if (enforcesAcls && options.secure !== true && !config.authorizerEnabled)
      throw new Error(
        'the source enforces ACLs, but this node would serve its data without them. Set ' +
          'authorizer.class.name and super.users as on the source.',
      );
    if ((config.clusterId ?? clusterId) !== clusterId)
      throw new Error(
        `moldau.cluster.id (CLUSTER_ID) is ${config.clusterId}, but the source has ${clusterId}. Remove it.`,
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
    deps.logger.info({ event: 'move.joined', source: brokers[0], clusterId }, 'joined the source');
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
  if (options.secure !== true)
    throw new Error('this node has joined a secured source, so start it with --secure.');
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
  const brokers = [formatAddress(options.moveFrom!)];
  const silent = { info() {}, warn() {}, error() {} };
  const advice =
    options.cluster === undefined ? '' : ' Only the first process of a cluster needs --move-from.';
  let nextLogMs = 0;
  for (;;) {
    signal?.throwIfAborted();
    const security = secure === true ? readToken(options) : chooseOwnSecurity(options, config);
    let reason = `The file ${options.moveTokenFile} is missing or empty. ${NEW_TOKEN}`;
    try {
      if (security !== undefined)
        return await join({ brokers, ...security, logger: silent }, { timeout: ATTEMPT_MS, signal });
    } catch (cause) {
      if (!(cause instanceof KafkaError || cause instanceof MirrorError)) throw cause;
      // Without a token, the operator can still correct the admin's password on the source.
      if (secure === true && cause instanceof KafkaError && cause.code === 'SASL_AUTHENTICATION_FAILED')
        throw new Error(`the move token has expired, was revoked, or has been used. ${NEW_TOKEN}${advice}`, {
          cause,
        });
      reason = cause.message;
    }
    if (clock.monotonic() >= nextLogMs) {
      nextLogMs = clock.monotonic() + LOG_INTERVAL_MS;
      logger.warn(
        { event: 'move.waiting', source: brokers[0], reason: reason + advice },
        'cannot join the source, will retry',
      );
    }
    await sleep(clock, PAUSE_MS, signal);
  }
}

/** Without --secure, both nodes have the same listeners and admin password. Node's default CAs apply. */
function chooseOwnSecurity({ moveFrom, users = [] }: ServerOptions, config: BrokerConfig) {
  const listener =
    config.listeners.find(({ address }) => address?.port === moveFrom!.port) ?? config.peerListener;
  const tls = listener.tls && {};
  if (listener.sasl === undefined) return { tls, sasl: undefined };
  const { mechanisms } = listener.sasl;
  const mechanism = MECHANISMS.find((each) => mechanisms.some(({ name }) => name === each));
  const password = users.find(({ name }) => name === ADMIN)?.password;
  if (mechanism !== undefined && password !== undefined)
    return { tls, sasl: { mechanism, username: ADMIN, password } };
  throw new Error(
    `--move-from needs --admin-password-file, and SCRAM or PLAIN on the listener ${listener.name}. Otherwise ` +
      'start without it, and run "moldau mirror create move --full --from ...".',
  );
}

/** Returns undefined while the file has no token, which only a running source can create. */
function readToken({ moveTokenFile: path }: ServerOptions): ReturnType<typeof parseMoveToken> {
  if (path === undefined) throw new Error(`a move with --secure needs a move token. ${NEW_TOKEN}`);
  const text = existsSync(path) ? readFileSync(path, 'utf8').trim() : '';
  const token = parseMoveToken(text);
  if (token === undefined && text !== '')
    throw new Error(`${path} does not have a complete move token. ${NEW_TOKEN}`);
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
  // After the switch, the names that clients use for the source lead here.
  directory.renew(getCertificateHosts(new X509Certificate(texts.get('broker.pem')!)), nowMs);
}
