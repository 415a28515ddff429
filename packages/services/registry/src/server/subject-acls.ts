// Authorizes registry operations with Kafka's ACLs. Kafka has no resource type for subjects, so a subject is
// treated as the topic that it describes.
//
//   subject                 topic resource
//   orders-value            orders
//   orders-key              orders
//   com.example.Order       com.example.Order
//   :.staging:orders-key    :.staging:orders
//
// Invariant: an ACL that names a topic grants nothing in another context.

import {
  type AclBinding,
  AclOperation,
  Authorizer as AclAuthorizer,
  CLUSTER_NAME,
  ResourceType,
} from '@moldau/protocol/acls';
import type { Authorizer, Operation, Permissions } from '../api/access.ts';
import { LogUnavailableError } from '../log/schema-log.ts';

/** All ACLs by their keys. A change must produce another map. */
export type Acls = ReadonlyMap<string, AclBinding>;

export interface AclSource {
  /** Returns the current ACLs. */
  readonly acls: () => Acls | Promise<Acls>;
  /** The principals that bypass ACLs, each in the form `User:name`. */
  readonly superUsers: ReadonlySet<string>;
  readonly allowEveryoneIfNoAclFound: boolean;
}

/** Kafka's user name for a client that has not authenticated. */
export const ANONYMOUS = 'ANONYMOUS';

/** The topic operations, any of which permits an operation on a subject. */
const TOPIC_OPERATIONS: Readonly<Record<Operation, readonly number[]>> = {
  // A producer looks up the schema that it writes with.
  READ: [AclOperation.READ, AclOperation.WRITE],
  WRITE: [AclOperation.WRITE],
  DELETE: [AclOperation.DELETE],
  DESCRIBE: [AclOperation.DESCRIBE],
  DESCRIBE_CONFIGS: [AclOperation.DESCRIBE, AclOperation.DESCRIBE_CONFIGS],
  ALTER_CONFIGS: [AclOperation.ALTER_CONFIGS],
};

/** The cluster operation that an operation on the whole registry requires. Null permits every user. */
const CLUSTER_OPERATIONS: Readonly<Record<Operation, number | null>> = {
  READ: AclOperation.DESCRIBE,
  WRITE: AclOperation.ALTER,
  DELETE: AclOperation.ALTER,
  DESCRIBE: AclOperation.DESCRIBE,
  // The global compatibility level and mode apply to every user's subjects.
  DESCRIBE_CONFIGS: null,
  ALTER_CONFIGS: AclOperation.ALTER_CONFIGS,
};

export function createAclAuthorizer(source: AclSource): Authorizer {
  const { superUsers, allowEveryoneIfNoAclFound } = source;
  let latest: { readonly acls: Acls; readonly authorizer: AclAuthorizer } | undefined;
  return async ({ user = ANONYMOUS, clientAddress }): Promise<Permissions> => {
    let acls: Acls;
    try {
      acls = await source.acls();
    } catch (cause) {
      throw new LogUnavailableError(`The ACLs could not be read: ${(cause as Error).message}`, { cause });
    }
    if (latest?.acls !== acls)
      latest = { acls, authorizer: new AclAuthorizer({ acls, superUsers, allowEveryoneIfNoAclFound }) };
    const [authorizer, client] = [latest.authorizer, { principal: `User:${user}`, host: clientAddress }];
    return (operation, subject) => {
      if (subject === undefined) {
        const required = CLUSTER_OPERATIONS[operation];
        return (
          required === null || authorizer.isAllowed(client, required, ResourceType.CLUSTER, CLUSTER_NAME)
        );
      }
      const topic = subject.replace(/(?<=.)-(?:key|value)$/s, '');
      return TOPIC_OPERATIONS[operation].some((each) =>
        authorizer.isAllowed(client, each, ResourceType.TOPIC, topic),
      );
    };
  };
}

/**
 * Returns an `AclSource.acls` that reuses the result of `load` for `maxAgeMs`. Older ACLs are never used, so
 * requests fail while `load` fails.
 */
export function cacheAcls(
  load: () => Promise<Acls>,
  clock: { monotonic(): number },
  maxAgeMs: number,
): () => Promise<Acls> {
  let current: Promise<Acls> | undefined;
  let expiresAtMs = 0;
  return () => {
    if (current !== undefined && clock.monotonic() < expiresAtMs) return current;
    expiresAtMs = Infinity;
    current = load();
    current.then(
      () => (expiresAtMs = clock.monotonic() + maxAgeMs),
      () => (current = undefined),
    );
    return current;
  };
}
