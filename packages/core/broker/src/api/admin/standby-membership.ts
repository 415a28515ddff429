// The operations of AlterMirror with which a standby joins its primary, and is retired.
//
//   invite   returns the CAs, which the CLI puts into a join token
//   join     returns the secrets of the security directory, and a user for the mirror
//   retire   removes the standbys that are not connected, and the unused join tokens
//
// Invariant: the CA's key leaves the node only over TLS, and only for a join token that a super user has
// created. A password or a console session is not enough, not even that of a super user.
import { ErrorCode } from '@moldau/protocol';
import {
  type AlterMirrorRequest,
  type AlterMirrorResponse,
  newAlterMirrorResponse,
} from '@moldau/protocol/messages/alter-mirror';
import { MirrorError } from '@moldau/protocol/mirror';
import { splitCertificates } from '@moldau/runtime';
import type { MetadataChange } from '../../metadata-image/change.ts';
import { ScramMechanism } from '../../metadata-image/credentials.ts';
import type { MetadataImage } from '../../metadata-image/image.ts';
import { isStandby } from '../../metadata-image/mirrored-topic.ts';
import {
  isStandbyUser,
  listStandbyUsers,
  planJoin,
  retireStandbys,
} from '../../metadata/controller/standbys.ts';
import { MetadataError } from '../../metadata/metadata-store.ts';
import { findCredentials, saltedPassword, toScramCredential } from '../../security/scram-credentials.ts';
import type { BrokerContext, RequestContext } from '../context.ts';

const SECRET_BYTES = 24;
/** The minimum is enough for a random password. */
const ITERATIONS = 4096;

type Result = Partial<AlterMirrorResponse>;

const OPERATIONS = new Map([
  ['invite', invite],
  ['join', join],
  ['retire', retire],
]);

/** Resolves to undefined for another operation. The caller checks the ACLs of all but `join`. */
export async function alterMembership(
  broker: BrokerContext,
  context: RequestContext,
  { operation, dryRun }: AlterMirrorRequest,
): Promise<AlterMirrorResponse | undefined> {
  const run = OPERATIONS.get(operation);
  if (run === undefined) return undefined;
  try {
    if (dryRun) throw invalidRequest('The operation has no dry run.');
    return newAlterMirrorResponse({ isApplied: true, ...(await run(broker, context)) });
  } catch (error) {
    if (!(error instanceof MirrorError || error instanceof MetadataError)) throw error;
    const errorCode = error instanceof MirrorError ? error.errorCode : ErrorCode.KAFKA_STORAGE_ERROR;
    return newAlterMirrorResponse({ errorCode, errorMessage: error.message });
  }
}

async function invite(broker: BrokerContext, { principal }: RequestContext): Promise<Result> {
  requirePrimary(broker);
  const files = await readFiles(broker, ['ca.pem']);
  if (broker.config.superUsers.has(`User:${principal}`)) return { files };
  throw invalidRequest('Only a super user can create a join token, because it gives access to the CA key.');
}

async function join(broker: BrokerContext, context: RequestContext): Promise<Result> {
  const { metadata, random } = broker;
  const { principal: user } = context;
  requireJoinToken(broker, metadata.image, context);
  requirePrimary(broker);
  // The standby would otherwise bring back an administrator that was removed.
  const admin = findCredentials(metadata.image, 'admin').length > 0 ? ['admin.password'] : [];
  const files = await readFiles(broker, [
    'ca.pem',
    'ca.key',
    'next-ca.key',
    'token.key',
    'encoder.key',
    'broker.pem',
    ...admin,
  ]);
  const password = Buffer.from(random.bytes(SECRET_BYTES)).toString('base64url');
  const salting = {
    mechanism: ScramMechanism.SCRAM_SHA_512,
    iterations: ITERATIONS,
    salt: random.bytes(SECRET_BYTES),
  };
  const salted = await saltedPassword(password, salting, true);
  const credential = toScramCredential({ name: user, ...salting, saltedPassword: salted });
  await metadata.propose((image) => {
    // The token can have been revoked meanwhile.
    requireJoinToken(broker, image, context);
    return { changes: planJoin(image, credential), response: undefined };
  });
  return { user, password, files };
}

async function retire(broker: BrokerContext): Promise<Result> {
  const { metadata, mirrors } = broker;
  requirePrimary(broker);
  const { ids, notes } = await metadata.propose((image) => {
    const stopped = [...image.standbys.keys()].filter((id) => !mirrors.standbys.isConnected(id));
    const messages = Array.from(image.standbys, ([id, { address }]) =>
      stopped.includes(id)
        ? `The standby ${address} is retired.`
        : `The standby ${address} stays, because it was connected in the last seconds. To retire it, stop it first.`,
    );
    const changes: MetadataChange[] = retireStandbys(image, stopped, listStandbyUsers(image));
    for (const mirror of image.mirrors.values()) {
      if (mirror.state !== 'failed-over' || mirror.encryptedSource === '') continue;
      changes.push({ kind: 'mirrors-changed', mirrors: [[mirror.name, { ...mirror, encryptedSource: '' }]] });
      messages.push(`The former primary ${mirror.brokers.join(',')} is retired.`);
    }
    return { changes, response: { ids: stopped, notes: messages } };
  });
  mirrors.standbys.retire(ids);
  const note = { kind: 'note', isBlocking: false, topic: null, partition: -1, group: null };
  return { findings: notes.map((message) => ({ ...note, message })) };
}

function requireJoinToken(
  { config, audit }: BrokerContext,
  image: MetadataImage,
  context: RequestContext,
): void {
  const { principal, connection } = context;
  const usesTls = config.listeners.some(({ name, tls }) => name === connection.listener && tls !== undefined);
  if (usesTls && connection.authenticator.usesDelegationToken && isStandbyUser(principal)) {
    // Every user can create a token for itself.
    const tokens = [...image.delegationTokens.values()].filter(({ owner }) => owner === principal);
    if (tokens.length > 0 && tokens.every(({ requester }) => config.superUsers.has(`User:${requester}`)))
      return;
  }
  audit.denied(context, 'join', 'cluster');
  throw new MirrorError(
    ErrorCode.CLUSTER_AUTHORIZATION_FAILED,
    'A standby needs a token from "moldau standby token".',
  );
}

function requirePrimary({ metadata: { image } }: BrokerContext): void {
  if (isStandby(image)) throw invalidRequest('This node is a standby. Send the command to the primary.');
  if (image.drill !== null)
    throw invalidRequest('This node is a drill. If it is the real one, run "moldau takeover" first.');
}

/** Omits the missing files, and the key of this node's own certificate. */
async function readFiles(
  { mirrors }: BrokerContext,
  names: readonly string[],
): Promise<AlterMirrorResponse['files']> {
  if (mirrors.host === undefined)
    throw new MirrorError(ErrorCode.BROKER_NOT_AVAILABLE, 'The broker is starting.');
  const files: AlterMirrorResponse['files'] = [];
  for (const name of names) {
    const text = await mirrors.host.readSecurityFile(name);
    if (text !== undefined)
      files.push({ name, text: name === 'broker.pem' ? splitCertificates(text).join('') : text });
  }
  if (files.length > 0) return files;
  throw invalidRequest('This node runs without --secure, so its standby needs no join token.');
}

const invalidRequest = (message: string): MirrorError => new MirrorError(ErrorCode.INVALID_REQUEST, message);
