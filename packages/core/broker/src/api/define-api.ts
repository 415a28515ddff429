// Defines an API by its codecs, guard (ACL check), audit entries and handler. `defineApi` composes them:
//
//   dispatcher -> audit -> chunking or length check -> guard -> handler
//
// Chunking splits a large request into smaller ones, so that the broker can yield between them.
//
// Some requests must be processed as a whole, such as those that carry a subscription, an assignment or a
// filter. They cannot be split into chunks, so their arrays are limited to a length far above what any client
// sends.
import { ErrorCode } from '@moldau/protocol';
import { errorOutcome, type Outcome } from '../config/outcome.ts';
import { BROKER_PRINCIPAL } from '../security/acls/access-control.ts';
import { type ChunkSpec, withChunking } from './chunking.ts';
import type { AnyApi, ApiHandler } from './context.ts';
import { type Guard, withGuard } from './guard.ts';

interface AuditEntry {
  readonly action: string;
  /** Use `listNames` if the request can name several. */
  readonly resources: Names | readonly [] | readonly [string];
  /**
   * True to rate-limit this entry in the audit log. Use it for actions that clients may perform very often.
   */
  readonly rateLimited?: boolean;
}

/**
 * Derives audit entries from a request and its response. Only successful changes are audited. Entries name
 * resources and configs, but never contain config values.
 */
export type AuditExtractor<Request, Response> = (
  request: Request,
  response: Response,
) => readonly AuditEntry[];

/** Has one value for each element of a request, which is false if the element is not audited. */
type Names = Generator<string | false, void>;

/** Returns true if a response, or one of its elements, has no error. */
export const succeeded = ({ errorCode }: { readonly errorCode: number }): boolean =>
  errorCode === ErrorCode.NONE;

/**
 * The maximum array length in a request that cannot be chunked. Sorting an array of this many strings takes
 * about 10 ms.
 */
export const MAX_UNCHUNKED_ELEMENTS = 20_000;

/** The definition of one API. */
export interface Api<Request, Response> extends ApiHandler<Request, Response> {
  /**
   * The ACL check, which runs if an authorizer is configured. Without a guard, the handler must check the
   * ACLs itself.
   */
  readonly guard?: Guard<Request, Response>;
  /**
   * Derives the audit entries for an API that changes state. It runs only if an authorizer is configured.
   * Denials are audited separately, by the guard.
   */
  readonly audit?: AuditExtractor<Request, Response>;
  /** How to split a large request into chunks. The guard and the handler run once per chunk. */
  readonly chunking?: ChunkSpec | readonly ChunkSpec[];
  /**
   * Builds the error response for a request with an array longer than `MAX_UNCHUNKED_ELEMENTS`. Ignored if
   * `chunking` is set.
   */
  readonly onArrayTooLong?: (error: Outcome) => Response;
}

/** Wraps an API's handler with its guard, chunking or length check, and auditing. Erases its types. */
export function defineApi<Request, Response>(api: Api<Request, Response>): AnyApi {
  const { guard, chunking, onArrayTooLong, audit } = api;
  let wrapped: AnyApi = guard === undefined ? api : withGuard(api, guard);
  if (chunking !== undefined) wrapped = withChunking(wrapped, [chunking].flat());
  else if (onArrayTooLong !== undefined) wrapped = withLengthCheck(wrapped, onArrayTooLong);
  return audit === undefined ? wrapped : withAudit(wrapped, audit as AuditExtractor<unknown, unknown>);
}

/**
 * Lists the audited names lazily, so that the broker can yield after any element of a large request.
 * @param getName returns the item's name, the names of its nested items, or false to skip the item
 */
export function* listNames<Item>(
  items: Iterable<Item>,
  getName: (item: Item) => string | false | Names,
): Names {
  for (const item of items) {
    const name = getName(item);
    yield typeof name === 'string' && name;
    if (typeof name === 'object') yield* name;
  }
}

/** Returns an error if a top-level array of the request is too long, else undefined. */
export function checkArrayLengths(request: object): Outcome | undefined {
  for (const [name, list] of Object.entries(request)) {
    if (Array.isArray(list) && list.length > MAX_UNCHUNKED_ELEMENTS)
      return errorOutcome(
        ErrorCode.INVALID_REQUEST,
        `The request has ${list.length} ${name}; the limit is ${MAX_UNCHUNKED_ELEMENTS}.`,
      );
  }
  return undefined;
}

function withLengthCheck(api: AnyApi, onArrayTooLong: (error: Outcome) => unknown): AnyApi {
  return {
    ...api,
    handle(broker, context, request) {
      const error = checkArrayLengths(request as object);
      return error === undefined ? api.handle(broker, context, request) : onArrayTooLong(error);
    },
  };
}

function withAudit(api: AnyApi, getEntries: AuditExtractor<unknown, unknown>): AnyApi {
  return {
    ...api,
    isAudited: true,
    async handle(broker, context, request) {
      const response = await api.handle(broker, context, request);
      const { access, audit, scheduler } = broker;
      if (!access.enabled || context.principal === BROKER_PRINCIPAL || response === undefined)
        return response;
      for (const { action, resources, rateLimited } of getEntries(request, response)) {
        const names: string[] = [];
        await scheduler.forEach(context.connection, resources, (name) => name !== false && names.push(name));
        audit[rateLimited === true ? 'recordRateLimited' : 'record'](context, action, names);
      }
      return response;
    },
  };
}
