// Creates the token of a move, and uses it to ask the source for what a new target needs.
//
//     moldau-move.TOKEN_ID.SECRET.CA[.CA]       a delegation token, and the CAs (DER), in base64url
//
// Invariants:
// - The target trusts only the CAs in the token, and sends nothing before it has verified the source.
// - No message contains the token.
import { X509Certificate } from 'node:crypto';
import { type ConnectOptions, KafkaError } from '@moldau/client';
import { type CallOptions, createAdmin } from '@moldau/client/admin';
import type { OpenCluster } from '@moldau/client/cluster';
import { MIRROR_CLIENT_ID } from '@moldau/protocol';
import type { AlterMirrorResponse } from '@moldau/protocol/messages/alter-mirror';
import { MOVE_MIRROR, MOVE_USER_PREFIX } from '@moldau/protocol/mirror';
import { splitCertificates } from '@moldau/runtime';
import { alterMirror } from './admin.ts';
import { invalidRequest } from './finding.ts';
import { Site } from './site/site.ts';

const PREFIX = 'moldau-move';
const LIFETIME_MS = 3_600_000;

export interface Admission {
  readonly clusterId: string;
  readonly enforcesAcls: boolean;
  /** Undefined without a token. */
  readonly secrets: Pick<AlterMirrorResponse, 'user' | 'password' | 'files'> | undefined;
}

/**
 * @param connection leads to the source, with the result of `parseMoveToken` if there is a token
 * @throws KafkaError, or MirrorError if the node is a copy itself
 */
export async function join(connection: ConnectOptions, call: CallOptions): Promise<Admission> {
  const site = new Site({ ...connection, clientId: MIRROR_CLIENT_ID });
  try {
    const { clusterId } = await site.metadata([], call);
    if (connection.sasl !== undefined && 'delegationToken' in connection.sasl)
      return {
        clusterId,
        enforcesAcls: true,
        secrets: await alterMirror(site.cluster, { name: MOVE_MIRROR, operation: 'join' }, call),
      };
    const described = await site.describeMoldau({ includeUsers: false }, call);
    if (described === undefined) throw invalidRequest('It is not a Moldau broker.');
    if (described.mirrors.some(({ definition, tookOverAtMs }) => definition.full && tookOverAtMs < 0))
      throw invalidRequest('It is a full copy itself. Move from the node that serves the clients.');
    return { clusterId, enforcesAcls: await hasAuthorizer(site, call), secrets: undefined };
  } finally {
    await site.close();
  }
}

async function hasAuthorizer({ admin }: Site, call: CallOptions): Promise<boolean> {
  try {
    await admin.acls.list({ resourceType: 'cluster' }, call);
    return true;
  } catch (error) {
    if (error instanceof KafkaError && error.code === 'SECURITY_DISABLED') return false;
    throw error;
  }
}

/** @throws KafkaError unless the cluster serves clients with --secure, and the user is a super user */
export async function createMoveToken(
  cluster: OpenCluster,
  call: CallOptions,
): Promise<{ readonly token: string; readonly expiresAt: number }> {
  const { files } = await alterMirror(cluster, { name: MOVE_MIRROR, operation: 'invite' }, call);
  const owner = `User:${MOVE_USER_PREFIX}${Buffer.from(cluster.random.bytes(6)).toString('hex')}`;
  const { tokenId, hmac, expiresAt } = await createAdmin(cluster).tokens.create({
    ...call,
    owner,
    maxLifetime: LIFETIME_MS,
  });
  const cas = splitCertificates(files[0]!.text).map((pem) => new X509Certificate(pem).raw);
  const parts = [hmac, ...cas].map((bytes) => Buffer.from(bytes).toString('base64url'));
  return { token: [PREFIX, tokenId, ...parts].join('.'), expiresAt };
}

/** Returns undefined if the text is not a complete token. */
export function parseMoveToken(text: string): Pick<ConnectOptions, 'tls' | 'sasl'> | undefined {
  const [prefix, username = '', secret = '', ...cas] = text.trim().split('.');
  if (prefix !== PREFIX || username === '' || secret === '' || cas.length === 0) return undefined;
  const password = Buffer.from(secret, 'base64url').toString('base64');
  try {
    const ca = cas.map((der) => new X509Certificate(Buffer.from(der, 'base64url')).toString()).join('');
    return {
      tls: { ca, rejectUnauthorized: true },
      sasl: { mechanism: 'SCRAM-SHA-512', username, password, delegationToken: true },
    };
  } catch {
    return undefined;
  }
}
