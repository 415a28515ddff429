// Finds the changes of users and ACLs after which no client could manage users and ACLs any more.
//
// An administrator is a principal that can authenticate on a listener of this broker, and may alter the
// cluster. A delegation token does not count, because it expires.
//
// Invariants:
// - A cluster that has no administrator accepts every change.
// - The last administrator keeps all of its credentials. Clients delete a user with one request for each
//   mechanism, and the first of them must fail too.
import { ErrorCode } from '@moldau/protocol';
import {
  type AclBinding,
  AclOperation,
  Authorizer,
  CLUSTER_NAME,
  PermissionType,
  ResourceType,
  WILDCARD,
  WILDCARD_PRINCIPAL,
} from '@moldau/protocol/acls';
import type { BrokerConfig } from '../../config/broker-config.ts';
import { authenticates } from '../../config/listeners.ts';
import { errorOutcome } from '../../config/outcome.ts';
import type { SaslConfig } from '../../config/sasl-config.ts';
import { applyChanges } from '../../metadata-image/apply-change.ts';
import type { MetadataChange } from '../../metadata-image/change.ts';
import { ScramMechanism } from '../../metadata-image/credentials.ts';
import type { MetadataImage } from '../../metadata-image/image.ts';
import { findCredentials } from '../scram-credentials.ts';
import type { AccessConfig } from './access-control.ts';

type Config = AccessConfig & Pick<BrokerConfig, 'listeners'>;

export const LAST_ADMINISTRATOR = errorOutcome(
  ErrorCode.POLICY_VIOLATION,
  'The request would remove the last administrator, so it has changed nothing. First give another user ' +
    'the permission to alter the cluster, with "moldau acls add USER may alter cluster".',
);

const USER = 'User:';

export function removesLastAdministrator(
  config: Config,
  image: MetadataImage,
  changes: readonly MetadataChange[],
): boolean {
  const removedUsers = new Set(
    changes
      .flatMap((change) => (change.kind === 'scram-credentials-changed' ? change.removed : []))
      .map((key) => image.scramCredentials.get(key)?.user),
  );
  const canRemove = (change: MetadataChange): boolean =>
    change.kind === 'static-passwords-overridden' ||
    (change.kind === 'acls-changed' && (change.added.some(isOnCluster) || change.removed.some(isOnCluster)));
  if (removedUsers.size === 0 && !changes.some(canRemove)) return false;
  // A name that has a password is no evidence that an identity provider or a CA knows it too.
  const isExternal = (user: string): boolean => findCredentials(image, user).length === 0;
  // As in Kafka, the first ACL on the cluster may end what `allow.everyone.if.no.acl.found` has permitted.
  const changesAcls = changes.some(({ kind }) => kind === 'acls-changed');
  const before = changesAcls ? { ...config, allowEveryoneIfNoAclFound: false } : config;
  return (
    !hasAdministrator(config, applyChanges(image, changes), removedUsers, isExternal) &&
    hasAdministrator(before, image, new Set(), isExternal)
  );
}

const isOnCluster = ({ resourceType }: AclBinding): boolean => resourceType === ResourceType.CLUSTER;

function hasAdministrator(
  config: Config,
  image: MetadataImage,
  removedUsers: ReadonlySet<string | undefined>,
  isExternal: (user: string) => boolean,
): boolean {
  const acls = new Map(image.acls.entries().filter(([, acl]) => isOnCluster(acl)));
  const authorizer = new Authorizer({ ...config, acls });
  const grants = Map.groupBy(
    acls.values().filter(({ permissionType }) => permissionType === PermissionType.ALLOW),
    ({ principal }) => principal,
  );
  const mayAlter = (user: string): boolean => {
    const principal = USER + user;
    if (!config.authorizerEnabled || config.superUsers.has(principal)) return true;
    const hosts = [principal, WILDCARD_PRINCIPAL].flatMap((each) => grants.get(each) ?? []);
    return [...hosts, ...(config.allowEveryoneIfNoAclFound ? [{ host: WILDCARD }] : [])].some(({ host }) =>
      authorizer.isAllowed({ principal, host }, AclOperation.ALTER, ResourceType.CLUSTER, CLUSTER_NAME),
    );
  };
  const named = [...config.superUsers, ...grants.keys(), WILDCARD_PRINCIPAL]
    .filter((principal) => principal.startsWith(USER))
    .map((principal) => principal.slice(USER.length));
  return config.listeners.some((listener) => {
    const { sasl, tls } = listener;
    const hasIssuer = sasl === undefined ? (tls?.clientAuth ?? 'none') !== 'none' : sasl.oauth !== undefined;
    return (
      (!authenticates(listener) && mayAlter('ANONYMOUS')) ||
      (hasIssuer && named.some((user) => isExternal(user) && mayAlter(user))) ||
      (sasl !== undefined && listPasswordUsers(sasl, image, removedUsers).some(mayAlter))
    );
  });
}

function* listPasswordUsers(
  { mechanisms, plainUsers }: SaslConfig,
  { scramCredentials, staticOverrides }: MetadataImage,
  removedUsers: ReadonlySet<string | undefined>,
): Generator<string> {
  const isEnabled = (mechanism: string): boolean => mechanisms.some(({ name }) => name === mechanism);
  for (const user of plainUsers?.keys() ?? []) if (!staticOverrides.has(user)) yield user;
  for (const { user, mechanism } of scramCredentials.values()) {
    const scram = mechanism === ScramMechanism.SCRAM_SHA_256 ? 'SCRAM-SHA-256' : 'SCRAM-SHA-512';
    const usesPlain = isEnabled('PLAIN') && plainUsers?.has(user) !== false;
    if ((isEnabled(scram) || usesPlain) && !removedUsers.has(user)) yield user;
  }
}
