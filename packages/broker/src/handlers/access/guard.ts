// A guard is an API's ACL check. It removes the unauthorized parts of a request, lets the handler process the
// rest, and adds the authorization errors to the response.
//
//   request --guard--> denied:  the response contains only errors
//                  +-> allowed: filtered request --> handler --> finish(response)
//
// `finish` adds the errors and removes what the client may not see. Guards run only if an authorizer is
// configured.
//
// Invariants:
// - Where Kafka does so, a resource that the client may not describe appears not to exist.
// - A denial produces a response and never closes the connection.
import { AclOperation, CLUSTER_NAME, ResourceType } from '../../image/acl-binding.ts';
import type { Api, RequestContext, Services } from '../services.ts';
import { DenialRecorder } from './denials.ts';

/** Checks ACLs for the principal of one request, and records failed checks for the audit log. */
export class RequestAuthorizer {
  readonly services: Services;
  readonly context: RequestContext;
  readonly #denials: DenialRecorder;

  constructor(services: Services, context: RequestContext, denials: DenialRecorder) {
    this.services = services;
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

  /** Returns true if the client has WRITE on any topic (KIP-679). */
  canWriteAnyTopic(): boolean {
    const { services, context } = this;
    return services.access.isAllowedOnAnyResource(context, AclOperation.WRITE, ResourceType.TOPIC);
  }

  /** Filters an authorized-operations bit field (KIP-430) to the operations that the client may perform. */
  authorizedOperations(field: number, resourceType: number, name: string): number {
    const { services, context } = this;
    let allowed = 0;
    for (const operation of Object.values(AclOperation)) {
      const bit = 1 << operation;
      if ((field & bit) !== 0 && services.access.isAllowed(context, operation, resourceType, name)) allowed |= bit;
    }
    return allowed;
  }

  #check(operation: number, resourceType: number, name: string): boolean {
    const { services, context } = this;
    const isAllowed = services.access.isAllowed(context, operation, resourceType, name);
    if (!isAllowed) this.#denials.record(operation, resourceType, name);
    return isAllowed;
  }
}

export type GuardResult<Request, Response> =
  | { readonly denied: Response }
  | { readonly allowed: Request; readonly finish?: (response: Response) => void };

export type Guard<Request, Response> = (acl: RequestAuthorizer, request: Request) => GuardResult<Request, Response>;

/** Wraps an API's handler with its guard. */
export function withGuard<Request, Response>(
  api: Api<Request, Response>,
  guard: Guard<Request, Response>,
): Api<Request, Response> {
  return {
    request: api.request,
    response: api.response,
    handle(services, context, request) {
      if (!services.access.enabled) return api.handle(services, context, request);
      const denials = new DenialRecorder();
      const checked = guard(new RequestAuthorizer(services, context, denials), request);
      // Checks made by `finish` only filter the response, so they are not audited.
      denials.close();
      if ('denied' in checked) {
        denials.writeToAudit(services.audit, context, checked.denied);
        return checked.denied;
      }
      const response = api.handle(services, context, checked.allowed);
      const { finish } = checked;
      if (finish === undefined) return response;
      const complete = (result: Response | undefined): Response | undefined => {
        if (result !== undefined) {
          finish(result);
          denials.writeToAudit(services.audit, context, result);
        }
        return result;
      };
      return response instanceof Promise ? response.then(complete) : complete(response);
    },
  };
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
