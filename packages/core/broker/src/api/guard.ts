// A guard is an API's ACL check. It removes the unauthorized parts of a request, lets the handler process the
// rest, and adds the authorization errors to the response.
//
//   request --guard--> denied:  the response contains only errors
//                  +-> allowed: filtered request --> handler --> finish(response)
//
// `finish` adds the errors and removes what the client may not see. Guards run only if an authorizer is
// configured.
//
// This module also computes the authorized-operations bit fields of KIP-430, in which bit n stands for the
// AclOperation with code n. The guards clear the bits of the operations that the client may not perform.
//
// Invariants:
// - Where Kafka does so, a resource that the client may not describe appears not to exist.
// - A denial produces a response and never closes the connection.
import { ErrorCode } from '@moldau/protocol';
import { AclOperation, CLUSTER_NAME, ResourceType } from '@moldau/protocol/acls';
import { type Actor, type AuditLog, enumName } from '../instrumentation/audit-log.ts';
import type { ApiHandler, RequestContext, BrokerContext } from './context.ts';

/**
 * The maximum number of failed ACL checks that are recorded for the audit log each time a guard runs. Further
 * denials appear only in the response.
 */
export const MAX_RECORDED_DENIALS = 20;
/** The maximum number of nested objects that `findAuthorizationErrors` visits in one response. */
const MAX_SEARCHED_OBJECTS = 2000;

const AUTHORIZATION_ERROR_BY_RESOURCE: Readonly<Record<number, ErrorCode>> = {
  [ResourceType.TOPIC]: ErrorCode.TOPIC_AUTHORIZATION_FAILED,
  [ResourceType.GROUP]: ErrorCode.GROUP_AUTHORIZATION_FAILED,
  [ResourceType.CLUSTER]: ErrorCode.CLUSTER_AUTHORIZATION_FAILED,
  [ResourceType.TRANSACTIONAL_ID]: ErrorCode.TRANSACTIONAL_ID_AUTHORIZATION_FAILED,
};
const AUTHORIZATION_ERRORS: ReadonlySet<unknown> = new Set(Object.values(AUTHORIZATION_ERROR_BY_RESOURCE));

type GuardResult<Request, Response> =
  | { readonly denied: Response }
  | { readonly allowed: Request; readonly finish?: (response: Response) => void };

/** A guard must yield while it reads an array that is neither split into chunks nor limited in length. */
export type Guard<Request, Response> = (
  acl: RequestAuthorizer,
  request: Request,
) => GuardResult<Request, Response> | Promise<GuardResult<Request, Response>>;

/** Wraps an API's handler with its guard. */
export function withGuard<Request, Response>(
  api: ApiHandler<Request, Response>,
  guard: Guard<Request, Response>,
): ApiHandler<Request, Response> {
  return {
    request: api.request,
    response: api.response,
    handle(broker, context, request) {
      if (!broker.access.enabled) return api.handle(broker, context, request);
      const denials = new DenialRecorder();
      const proceed = (checked: GuardResult<Request, Response>) => {
        // Checks made by `finish` only filter the response, so they are not audited.
        denials.close();
        if ('denied' in checked) {
          denials.writeToAudit(broker.audit, context, checked.denied);
          return checked.denied;
        }
        const response = api.handle(broker, context, checked.allowed);
        const { finish } = checked;
        if (finish === undefined) return response;
        const complete = (result: Response | undefined): Response | undefined => {
          if (result !== undefined) {
            finish(result);
            denials.writeToAudit(broker.audit, context, result);
          }
          return result;
        };
        return response instanceof Promise ? response.then(complete) : complete(response);
      };
      const checked = guard(new RequestAuthorizer(broker, context, denials), request);
      return checked instanceof Promise ? checked.then(proceed) : proceed(checked);
    },
  };
}

interface Denial {
  readonly operation: number;
  readonly resourceType: number;
  readonly name: string;
}

/**
 * Collects a guard's failed ACL checks, and audits those that caused an authorization error in the response.
 * A failed check alone is not a denial, because some requests need only one of two permissions.
 */
export class DenialRecorder {
  /** The failed checks. The array is allocated lazily, because most requests have none. */
  #recorded: Denial[] | undefined;
  #closed = false;

  record(operation: number, resourceType: number, name: string): void {
    if (this.#closed || (this.#recorded?.length ?? 0) >= MAX_RECORDED_DENIALS) return;
    (this.#recorded ??= []).push({ operation, resourceType, name });
  }

  close(): void {
    this.#closed = true;
  }

  writeToAudit(audit: AuditLog, actor: Actor, response: unknown): void {
    if (this.#recorded === undefined) return;
    const found = findAuthorizationErrors(response);
    for (const { operation, resourceType, name } of this.#recorded) {
      if (found.has(AUTHORIZATION_ERROR_BY_RESOURCE[resourceType]))
        audit.denied(
          actor,
          enumName(AclOperation, operation),
          `${enumName(ResourceType, resourceType)} ${name}`,
        );
    }
  }
}

/** Returns the authorization error codes that occur in a response. */
function findAuthorizationErrors(response: unknown): ReadonlySet<unknown> {
  const found = new Set<unknown>();
  const stack: unknown[] = [response];
  for (let searched = 0; stack.length > 0 && searched < MAX_SEARCHED_OBJECTS; searched += 1) {
    const value = stack.pop();
    if (typeof value !== 'object' || value === null || value instanceof Uint8Array) continue;
    // The search starts at the end of an array, where the denials are, and cannot reach further back.
    const fields = Object.entries(Array.isArray(value) ? value.slice(-MAX_SEARCHED_OBJECTS) : value);
    for (const [field, item] of fields) {
      if (typeof item === 'object') stack.push(item);
      else if (/[eE]rrorCode$/.test(field) && AUTHORIZATION_ERRORS.has(item)) found.add(item);
    }
  }
  return found;
}

/** Checks ACLs for the principal of one request, and records failed checks for the audit log. */
export class RequestAuthorizer {
  readonly broker: BrokerContext;
  readonly context: RequestContext;
  readonly #denials: DenialRecorder;

  constructor(broker: BrokerContext, context: RequestContext, denials: DenialRecorder) {
    this.broker = broker;
    this.context = context;
    this.#denials = denials;
  }

  allowsTopic(operation: number, name: string): boolean {
    return this.#check(operation, ResourceType.TOPIC, name);
  }

  allowsGroup(operation: number, groupId: string): boolean {
    return this.#check(operation, ResourceType.GROUP, groupId);
  }

  allowsTransactionalId(operation: number, id: string): boolean {
    return this.#check(operation, ResourceType.TRANSACTIONAL_ID, id);
  }

  allowsCluster(operation: number): boolean {
    return this.#check(operation, ResourceType.CLUSTER, CLUSTER_NAME);
  }

  /** Calls `check` for each item, and yields to the event loop in between. */
  forEach<Item>(items: Iterable<Item>, check: (item: Item) => void): Promise<void> {
    return this.broker.scheduler.forEach(this.context.connection, items, check);
  }

  /** Returns true if the client has WRITE on any topic (KIP-679). */
  canWriteAnyTopic(): boolean {
    const { broker, context } = this;
    return broker.access.isAllowedOnAnyResource(context, AclOperation.WRITE, ResourceType.TOPIC);
  }

  /**
   * Takes an authorized-operations bit field (KIP-430), and clears the bits of the operations that the client
   * may not perform on the resource.
   */
  authorizedOperations(field: number, resourceType: number, name: string): number {
    const { broker, context } = this;
    let allowed = 0;
    for (const operation of Object.values(AclOperation)) {
      const bit = 1 << operation;
      if ((field & bit) !== 0 && broker.access.isAllowed(context, operation, resourceType, name))
        allowed |= bit;
    }
    return allowed;
  }

  #check(operation: number, resourceType: number, name: string): boolean {
    const { broker, context } = this;
    const isAllowed = broker.access.isAllowed(context, operation, resourceType, name);
    if (!isAllowed) this.#denials.record(operation, resourceType, name);
    return isAllowed;
  }
}

/** Splits items into allowed and denied ones, preserving their order. */
export function splitByAccess<Item>(
  items: readonly Item[],
  isAllowed: (item: Item) => boolean,
): { readonly allowed: Item[]; readonly denied: Item[] } {
  const allowed: Item[] = [];
  const denied: Item[] = [];
  for (const item of items) (isAllowed(item) ? allowed : denied).push(item);
  return { allowed, denied };
}

// Kafka's messages for authorization errors.
export const TOPIC_DENIED_MESSAGE = 'Topic authorization failed.';
export const GROUP_DENIED_MESSAGE = 'Group authorization failed.';
export const CLUSTER_DENIED_MESSAGE = 'Cluster authorization failed.';
export const TRANSACTIONAL_ID_DENIED_MESSAGE = 'Transactional Id authorization failed.';

export const TOPIC_DENIAL = {
  errorCode: ErrorCode.TOPIC_AUTHORIZATION_FAILED,
  errorMessage: TOPIC_DENIED_MESSAGE,
};
export const CLUSTER_DENIAL = {
  errorCode: ErrorCode.CLUSTER_AUTHORIZATION_FAILED,
  errorMessage: CLUSTER_DENIED_MESSAGE,
};

/** Creates a guard that requires `operation` on the cluster. */
export function requireClusterOperation<Request, Response>(
  operation: number,
  deny: (request: Request, acl: RequestAuthorizer) => Response | Promise<Response>,
): Guard<Request, Response> {
  return (acl, request) => {
    if (acl.allowsCluster(operation)) return { allowed: request };
    const response = deny(request, acl);
    return response instanceof Promise ? response.then((denied) => ({ denied })) : { denied: response };
  };
}

/**
 * The error message returned when a client describes a group, but may not describe one of the group's topics.
 */
export const GROUP_TOPICS_DENIED_MESSAGE =
  'The group has described topic(s) that the client is not authorized to describe.';

const { READ, WRITE, CREATE, DELETE, ALTER, DESCRIBE } = AclOperation;
const { CLUSTER_ACTION, DESCRIBE_CONFIGS, ALTER_CONFIGS, IDEMPOTENT_WRITE } = AclOperation;

function bits(...operations: number[]): number {
  return operations.reduce((field, operation) => field | (1 << operation), 0);
}

/** The bit field of all operations that apply to the cluster. */
export const CLUSTER_OPERATIONS = bits(
  CREATE,
  ALTER,
  DESCRIBE,
  CLUSTER_ACTION,
  DESCRIBE_CONFIGS,
  ALTER_CONFIGS,
  IDEMPOTENT_WRITE,
);
/** The bit field of all operations that apply to a topic. */
export const TOPIC_OPERATIONS = bits(
  READ,
  WRITE,
  CREATE,
  DELETE,
  ALTER,
  DESCRIBE,
  DESCRIBE_CONFIGS,
  ALTER_CONFIGS,
);
/** The bit field of all operations that apply to a group. */
export const GROUP_OPERATIONS = bits(READ, DELETE, DESCRIBE, DESCRIBE_CONFIGS, ALTER_CONFIGS);

/**
 * Returns the bit field of the client's authorized cluster operations, or 0 if the client lacks DESCRIBE on
 * the cluster.
 */
export function authorizedClusterOperations(acl: RequestAuthorizer): number {
  if (!acl.allowsCluster(AclOperation.DESCRIBE)) return 0;
  return acl.authorizedOperations(CLUSTER_OPERATIONS, ResourceType.CLUSTER, CLUSTER_NAME);
}

export function authorizedTopicOperations(acl: RequestAuthorizer, name: string): number {
  return acl.authorizedOperations(TOPIC_OPERATIONS, ResourceType.TOPIC, name);
}
