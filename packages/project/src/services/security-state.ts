// Reads the users, ACLs and clients of a cluster, and verifies passwords by logging in. It changes nothing.

import { connect, KafkaError } from '@moldau/client';
import { type Acl, describeActivity } from '@moldau/client/admin';
import type { Target } from '../plan/change.ts';
import { type Grant, toAcl } from './derive-access.ts';
import type { Login } from './service-files.ts';

export interface SecurityState {
  /** Undefined if the cluster has no authorizer. */
  readonly acls: readonly Required<Acl>[] | undefined;
  /** Undefined if the listener does not accept SCRAM, so that no user can be created. */
  readonly mechanism: Login['mechanism'] | undefined;
  readonly users: ReadonlySet<string>;
}

export async function readSecurityState(target: Target): Promise<SecurityState> {
  const { kafka, call } = target;
  const acls = await kafka.admin.acls.list({}, call).catch((error: unknown) => {
    if (error instanceof KafkaError && error.code === 'SECURITY_DISABLED') return undefined;
    throw error;
  });
  const mechanism = await findMechanism(target);
  const users = mechanism === undefined ? [] : await kafka.admin.users.list(call);
  return { acls, mechanism, users: new Set(users.map(({ user }) => user)) };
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

async function findMechanism(target: Target): Promise<Login['mechanism'] | undefined> {
  const own = target.services?.connection.sasl?.mechanism;
  if (own === undefined || own === 'SCRAM-SHA-256' || own === 'SCRAM-SHA-512') return own;
  for (const mechanism of ['SCRAM-SHA-512', 'SCRAM-SHA-256'] as const)
    if ((await logIn(target, { mechanism, username: 'moldau-apply-probe', password: '-' })) !== 'unsupported')
      return mechanism;
  return undefined;
}
