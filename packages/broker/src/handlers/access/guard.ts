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
import { Denials } from './denials.ts';

/** Checks ACLs for the principal of one request, and records failed checks for the audit log. */
export class Asking {
  readonly services: Services;
  readonly context: RequestContext;
  readonly #denials: Denials;

  constructor(services: Services, context: RequestContext, denials: Denials) {
    this.services = services;
    this.context = context;
    this.#denials = denials;
  }

  topic(operation: number, name: string): boolean {
    return this.#may(operation, ResourceType.TOPIC, name);
  }

  group(operation: number, groupId: string): boolean {
    return this.#may(operation, ResourceType.GROUP, groupId);
  }

  transactionalId(operation: number, id: string): boolean {
    return this.#may(operation, ResourceType.TRANSACTIONAL_ID, id);
  }

  cluster(operation: number): boolean {
    return this.#may(operation, ResourceType.CLUSTER, CLUSTER_NAME);
  }

  /** Returns true if the client has WRITE on any topic (KIP-679). */
  writesSomeTopic(): boolean {
    const { services, context } = this;
    return services.access.maySomewhere(context, AclOperation.WRITE, ResourceType.TOPIC);
  }

  /** Filters an authorized-operations bit field (KIP-430) to the operations that the client may perform. */
  operations(field: number, resourceType: number, name: string): number {
    const { services, context } = this;
    let allowed = 0;
    for (const operation of Object.values(AclOperation)) {
      const bit = 1 << operation;
      if ((field & bit) !== 0 && services.access.may(context, operation, resourceType, name)) allowed |= bit;
    }
    return allowed;
  }

  #may(operation: number, resourceType: number, name: string): boolean {
    const { services, context } = this;
    const may = services.access.may(context, operation, resourceType, name);
    if (!may) this.#denials.note(operation, resourceType, name);
    return may;
  }
}

export type Verdict<Request, Response> =
  | { readonly refused: Response }
  | { readonly allowed: Request; readonly finish?: (response: Response) => void };

export type Guard<Request, Response> = (asking: Asking, request: Request) => Verdict<Request, Response>;

/** Wraps an API's handler with its guard. */
export function guarded<Request, Response>(
  api: Api<Request, Response>,
  guard: Guard<Request, Response>,
): Api<Request, Response> {
  return {
    request: api.request,
    response: api.response,
    handle(services, context, request) {
      if (!services.access.enabled) return api.handle(services, context, request);
      const denials = new Denials();
      const verdict = guard(new Asking(services, context, denials), request);
      // Checks made by `finish` only filter the response, so they are not audited.
      denials.close();
      if ('refused' in verdict) {
        denials.tell(services.audit, context, verdict.refused);
        return verdict.refused;
      }
      const response = api.handle(services, context, verdict.allowed);
      const { finish } = verdict;
      if (finish === undefined) return response;
      const finished = (answer: Response | undefined): Response | undefined => {
        if (answer !== undefined) {
          finish(answer);
          denials.tell(services.audit, context, answer);
        }
        return answer;
      };
      return response instanceof Promise ? response.then(finished) : finished(response);
    },
  };
}

/** Splits items into allowed and denied ones, preserving their order. */
export function split<Item>(
  items: readonly Item[],
  mayStay: (item: Item) => boolean,
): { readonly kept: Item[]; readonly refused: Item[] } {
  const kept: Item[] = [];
  const refused: Item[] = [];
  for (const item of items) (mayStay(item) ? kept : refused).push(item);
  return { kept, refused };
}
