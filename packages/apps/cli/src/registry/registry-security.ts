// Authenticates and authorizes the clients of `moldau registry serve`.
//
//   --login              the cluster verifies each password, and its ACLs apply
//   --credentials-file   the file lists the users, and each has full access
//
// Invariant: if the cluster cannot verify a password or list its ACLs, the request fails.
import { createHash, timingSafeEqual } from 'node:crypto';
import { readFileSync } from 'node:fs';
import type { AuditLog } from '@moldau/broker/audit-log';
import { connect, type ConnectOptions, KafkaError } from '@moldau/client';
import { fetchAuthorizerPolicy, toAclBinding } from '@moldau/client/admin';
import { type Authenticator, HttpError, type MountOptions } from '@moldau/http';
import { sleep } from '@moldau/primitives';
import { aclKey, AclOperation, Authorizer, CLUSTER_NAME, ResourceType } from '@moldau/protocol/acls';
import { type Acls, type AclSource, cacheAcls } from '@moldau/registry/server';
import type { Clock } from '@moldau/runtime';
import type { CommandContext } from '../command/client-command.ts';
import { usageFailure } from '../command/command-failure.ts';

/** How long a verified password and the fetched ACLs are used. Each refresh costs the cluster a request. */
const MAX_AGE_MS = 5000;
/** The listener limits concurrent attempts, so this delay limits the rate of password guesses. */
const FAILURE_DELAY_MS = 1000;

export interface SecurityFlags {
  readonly login?: boolean;
  readonly superUser?: readonly string[];
  readonly credentialsFile?: string;
}

interface SecurityDeps {
  readonly context: CommandContext;
  readonly connection: ConnectOptions;
  readonly audit: AuditLog;
  readonly clock: Clock;
}

interface RegistrySecurity {
  readonly authenticator: Authenticator | undefined;
  readonly authorization: AclSource | undefined;
  readonly authorizeMetrics: NonNullable<MountOptions['authorize']>;
  readonly credentialCacheMs: number;
}

type CheckPassword = (user: string, password: string) => boolean | Promise<boolean>;

/** @throws CommandFailure if the flags are invalid, or KafkaError if the ACLs cannot be read */
export async function openSecurity(flags: SecurityFlags, deps: SecurityDeps): Promise<RegistrySecurity> {
  const { login = false, superUser = [], credentialsFile } = flags;
  if (!login && superUser.length > 0) throw usageFailure('--super-user requires --login.');
  const fileCheck = credentialsFile === undefined ? undefined : readCredentialsFile(credentialsFile);
  const check = login ? createSaslCheck(deps.connection) : fileCheck;
  const authorization = login ? await openAclSource(superUser, deps) : undefined;
  return {
    authenticator: check && createAuthenticator(check, deps),
    authorization,
    async authorizeMetrics(user, host) {
      if (authorization === undefined) return undefined;
      const authorizer = new Authorizer({ ...authorization, acls: await authorization.acls() });
      const client = { principal: `User:${user}`, host };
      return authorizer.isAllowed(client, AclOperation.DESCRIBE, ResourceType.CLUSTER, CLUSTER_NAME)
        ? undefined
        : `The user "${user}" needs the DESCRIBE permission on the cluster.`;
    },
    credentialCacheMs: MAX_AGE_MS,
  };
}

function createAuthenticator(check: CheckPassword, { audit, clock }: SecurityDeps): Authenticator {
  return {
    challenges: ['Basic realm="moldau", charset="UTF-8"'],
    async authenticate(given, clientHost) {
      const isComplete = given.scheme === 'basic' && given.user !== '' && given.password !== '';
      if (isComplete && (await check(given.user, given.password))) return given.user;
      audit.authenticationFailed({ principal: 'ANONYMOUS', clientHost }, 'listener HTTP');
      await sleep(clock, FAILURE_DELAY_MS);
      return undefined;
    },
  };
}

function readCredentialsFile(path: string): CheckPassword {
  const digest = (text: string): Buffer => createHash('sha256').update(text).digest();
  let lines: string[];
  try {
    lines = readFileSync(path, 'utf8')
      .split(/\r?\n/)
      .filter((line) => line !== '');
  } catch (error) {
    throw usageFailure((error as Error).message);
  }
  if (lines.length === 0 || !lines.every((line) => /^[^:]+:./.test(line)))
    throw usageFailure(`Each line of ${path} must have the form user:password.`);
  const digests = lines.map(digest);
  return (user, password) => {
    const given = digest(`${user}:${password}`);
    return digests.some((expected) => timingSafeEqual(given, expected));
  };
}

/** Verifies a password by logging in to the cluster with the command's own SASL mechanism or SCRAM. */
function createSaslCheck(connection: ConnectOptions): CheckPassword {
  const { sasl } = connection;
  if (sasl === undefined || !('password' in sasl))
    throw usageFailure('--login needs a connection that uses the SASL mechanism PLAIN or SCRAM.');
  // A user can have a credential for only one of the SCRAM mechanisms.
  const mechanisms = new Set([sasl.mechanism, 'SCRAM-SHA-512', 'SCRAM-SHA-256'] as const);
  return async (username, password) => {
    // PLAIN separates its fields with NUL.
    if (`${username}${password}`.includes('\0')) return false;
    for (const mechanism of mechanisms) {
      await using kafka = connect({ ...connection, sasl: { mechanism, username, password } });
      const { error } = await kafka.health();
      if (error === undefined) return true;
      if (error.code !== 'SASL_AUTHENTICATION_FAILED' && error.code !== 'UNSUPPORTED_SASL_MECHANISM')
        throw new HttpError(503, `The cluster could not verify the credentials: ${error.code}.`);
    }
    return false;
  };
}

/** Resolves to undefined if the cluster has no authorizer. */
async function openAclSource(
  superUsers: readonly string[],
  { context, clock }: SecurityDeps,
): Promise<AclSource | undefined> {
  const admin = await context.admin();
  const fetchAcls = async (): Promise<Acls> => {
    const bindings = (await admin.acls.list({}, context.call)).map(toAclBinding);
    return new Map(bindings.map((binding) => [aclKey(binding), binding]));
  };
  try {
    await fetchAcls();
  } catch (error) {
    if (!(error instanceof KafkaError) || error.code !== 'SECURITY_DISABLED') throw error;
    context.note('The cluster has no authorizer, so every user who logs in has full access.');
    return undefined;
  }
  const policy = await fetchAuthorizerPolicy(admin, context.call);
  if (policy.isHidden === true && superUsers.length === 0)
    context.note('The cluster does not reveal its super users. Name them with --super-user.');
  return {
    acls: cacheAcls(fetchAcls, clock, MAX_AGE_MS),
    superUsers: new Set([
      ...policy.superUsers,
      ...superUsers.map((name) => name.replace(/^(?:User:)?/, 'User:')),
    ]),
    allowEveryoneIfNoAclFound: policy.allowEveryoneIfNoAclFound,
  };
}
