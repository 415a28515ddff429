// Reads the users, ACLs and clients of a cluster, and verifies passwords by logging in. It changes nothing.

import { connect, KafkaError } from '@moldau/client';
import { type Acl, describeActivity, fetchAuthorizerPolicy } from '@moldau/client/admin';
import { SupervisedLoop } from '@moldau/client/service';
import type { Target } from '../plan/change.ts';
import { type Grant, toAcl } from './derive-access.ts';
import type { Login } from './service-files.ts';

export interface SecurityState {
  /** Undefined if the cluster has no authorizer. */
  readonly acls: readonly Required<Acl>[] | undefined;
  /** Undefined if the listener does not accept SCRAM, so that no user can be created. */
  readonly mechanism: Login['mechanism'] | undefined;
  readonly users: ReadonlySet<string>;
  /** The principals in `super.users`. Undefined if the broker withholds them, as Apache Kafka does. */
  readonly superUsers: ReadonlySet<string> | undefined;
}

export async function readSecurityState(target: Target): Promise<SecurityState> {
  const { kafka, call } = target;
  const acls = await kafka.admin.acls.list({}, call).catch((error: unknown) => {
    if (error instanceof KafkaError && error.code === 'SECURITY_DISABLED') return undefined;
    throw error;
  });
  const mechanism = await findMechanism(target);
  const users = mechanism === undefined ? [] : await kafka.admin.users.list(call);
  const superUsers = acls === undefined ? new Set<string>() : await readSuperUsers(target);
  return { acls, mechanism, superUsers, users: new Set(users.map(({ user }) => user)) };
}

export async function logIn(
  { services, call }: Target,
  sasl: Login,
): Promise<'valid' | 'invalid' | 'unsupported'> {
  await using kafka = connect({ ...services!.connection, sasl });
  const { error } = await kafka.health(call);
  if (error === undefined) return 'valid';
  if (error.code === 'SASL_AUTHENTICATION_FAILED') return 'invalid';
  if (error.code === 'UNSUPPORTED_SASL_MECHANISM') return 'unsupported';
  throw error;
}

/** Returns whether the user may act as a broker, although no ACL allows that. */
export async function bypassesAcls(
  { services, call }: Target,
  { acls = [] }: SecurityState,
  sasl: Login,
): Promise<boolean> {
  await using kafka = connect({ ...services!.connection, sasl });
  const { authorizedOperations } = await kafka.admin.cluster.describe({
    ...call,
    authorizedOperations: true,
  });
  const hasAcl = acls.some(
    ({ principal, resourceType, operation, permission }) =>
      [`User:${sasl.username}`, 'User:*'].includes(principal) &&
      resourceType === 'cluster' &&
      permission === 'allow' &&
      ['all', 'cluster-action'].includes(operation),
  );
  return !hasAcl && authorizedOperations?.includes('cluster-action') === true;
}

/** Repeats `attempt` while a broker has yet to learn of a new password. */
export function retryLogin<T>({ kafka: { cluster }, call }: Target, attempt: () => Promise<T>): Promise<T> {
  const { clock, random, closed, requestTimeout } = cluster;
  const deadline = clock.monotonic() + requestTimeout;
  const retryIf = (error: unknown): boolean =>
    error instanceof KafkaError &&
    error.code === 'SASL_AUTHENTICATION_FAILED' &&
    clock.monotonic() < deadline;
  return new SupervisedLoop({ clock, random, signal: call?.signal ?? closed, retryIf }).retry(attempt);
}

/** Apache Kafka does not list its clients, so there the active groups of the service stand for them. */
export async function findRunning(
  { kafka, call = {} }: Target,
  user: string,
  grants: readonly Grant[],
): Promise<string[]> {
  const activity = [...(await describeActivity(kafka.cluster, { includeClients: true }, call))];
  const clients = activity
    .flatMap(({ value }) => value?.clients ?? [])
    .filter(({ principal }) => principal === user)
    .map(({ host }) => `service ${user} on ${host}`);
  const groups = activity.every(({ value }) => value !== undefined)
    ? []
    : grants.filter((each) => each.startsWith('read group ')).map((each) => toAcl(user, each).resourceName);
  const active = [...(await kafka.admin.groups.describe(groups, call))].filter(
    ({ value }) => (value?.members.length ?? 0) > 0,
  );
  return [...new Set(clients), ...active.map(({ item }) => `group ${item}`)];
}

async function readSuperUsers({ kafka, call = {} }: Target): Promise<SecurityState['superUsers']> {
  try {
    const { superUsers, isHidden } = await fetchAuthorizerPolicy(kafka.admin, call);
    return isHidden === true ? undefined : superUsers;
  } catch (error) {
    if (error instanceof KafkaError && error.code === 'CLUSTER_AUTHORIZATION_FAILED') return undefined;
    throw error;
  }
}

async function findMechanism(target: Target): Promise<Login['mechanism'] | undefined> {
  const own = target.services?.connection.sasl?.mechanism;
  if (own === undefined || own === 'SCRAM-SHA-256' || own === 'SCRAM-SHA-512') return own;
  for (const mechanism of ['SCRAM-SHA-512', 'SCRAM-SHA-256'] as const)
    if ((await logIn(target, { mechanism, username: 'moldau-apply-probe', password: '-' })) !== 'unsupported')
      return mechanism;
  return undefined;
}
