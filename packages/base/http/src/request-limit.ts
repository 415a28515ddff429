// Limits the requests that a listener has in progress, without letting one client lock out the others. An
// owner is a user, or the address of a client that has not authenticated.
//
// At the limit, a new request replaces the first of these that exists, and otherwise gets 429:
//
// 1. The oldest request that waits for its client, to send the body or to read the response. It is taken from
//    the owner with the most requests. One machine can have many addresses, so all addresses together count
//    as one owner when they are compared with a user.
// 2. The newest running request of the owner with the most requests.
//
// Invariants:
// - At most `maxRequests` requests are admitted, and at most as many aborted ones have unfinished handlers.
// - An anonymous request never aborts a running request of a user.
import { HttpError } from './http-error.ts';

/** The fraction of the limit that users cannot occupy, because anonymous requests cannot take it back. */
const ANONYMOUS_FRACTION = 1 / 8;
/**
 * An anonymous request aborts no running request of an address that has at most this fraction of the limit.
 * An app that authenticates requests itself may be serving a user at that address.
 */
const PROTECTED_FRACTION = 1 / 4;

export interface LimitedRequest {
  readonly isAuthenticated: boolean;
  readonly isWaitingForClient: () => boolean;
  /** Ends the request to make room for another. */
  readonly abort: () => void;
}

interface Owner {
  readonly isUser: boolean;
  /** Ordered by age, oldest first. */
  readonly admitted: Set<LimitedRequest>;
  /** The aborted requests whose handlers have not finished. */
  readonly aborted: Set<LimitedRequest>;
}

export class RequestLimit {
  readonly #maxRequests: number;
  readonly #maxUserRequests: number;
  readonly #owners = new Map<string, Owner>();
  readonly #counts = { users: 0, anonymous: 0, aborted: 0 };

  constructor(maxRequests: number) {
    this.#maxRequests = maxRequests;
    this.#maxUserRequests = maxRequests - Math.floor(maxRequests * ANONYMOUS_FRACTION);
  }

  /**
   * Returns a function to call when the request's handler has finished, also if the request was aborted.
   *
   * @throws HttpError 429 if no other request can make room
   */
  admit(name: string, request: LimitedRequest): () => void {
    const owner = this.#owners.get(name) ?? {
      isUser: request.isAuthenticated,
      admitted: new Set(),
      aborted: new Set(),
    };
    const { admitted, aborted, isUser } = owner;
    if (aborted.size > 0 && admitted.size + aborted.size >= this.#maxRequests) throw this.#busyError();
    const { users, anonymous } = this.#counts;
    const isAtUserLimit = isUser && users >= this.#maxUserRequests;
    if (isAtUserLimit || users + anonymous >= this.#maxRequests) {
      const candidates = [...this.#owners.values()].filter((other) => other.isUser || !isAtUserLimit);
      this.#makeRoom(owner, candidates);
    }
    this.#owners.set(name, owner);
    admitted.add(request);
    this.#counts[isUser ? 'users' : 'anonymous'] += 1;
    return () => {
      if (aborted.delete(request)) this.#counts.aborted -= 1;
      else if (!this.#remove(owner, request)) return;
      if (admitted.size + aborted.size === 0) this.#owners.delete(name);
    };
  }

  #makeRoom(newcomer: Owner, candidates: readonly Owner[]): void {
    if (this.#counts.aborted >= this.#maxRequests) throw this.#busyError();
    const victim = this.#findWaiting(newcomer, candidates) ?? this.#findRunning(newcomer, candidates);
    if (victim === undefined) throw this.#busyError();
    const [owner, request] = victim;
    this.#remove(owner, request);
    owner.aborted.add(request);
    this.#counts.aborted += 1;
    request.abort();
  }

  #findWaiting(newcomer: Owner, candidates: readonly Owner[]): [Owner, LimitedRequest] | undefined {
    const sizeOf = (owner: Owner): number => owner.admitted.size + Number(owner === newcomer);
    const groupSizeOf = (owner: Owner): number =>
      owner.isUser ? sizeOf(owner) : this.#counts.anonymous + Number(!newcomer.isUser);
    const largestFirst = candidates
      .filter((owner) => (newcomer.isUser ? groupSizeOf(owner) : sizeOf(owner)) >= sizeOf(newcomer))
      .toSorted((a, b) => groupSizeOf(b) - groupSizeOf(a) || sizeOf(b) - sizeOf(a));
    for (const owner of largestFirst)
      for (const request of owner.admitted) if (request.isWaitingForClient()) return [owner, request];
    return undefined;
  }

  #findRunning(newcomer: Owner, candidates: readonly Owner[]): [Owner, LimitedRequest] | undefined {
    const isUnprotected = ({ isUser, admitted }: Owner): boolean =>
      newcomer.isUser || (!isUser && admitted.size > this.#maxRequests * PROTECTED_FRACTION);
    const [largest] = candidates
      .filter((owner) => owner.admitted.size > newcomer.admitted.size + 1 && isUnprotected(owner))
      .toSorted((a, b) => b.admitted.size - a.admitted.size);
    return largest && [largest, [...largest.admitted].at(-1)!];
  }

  #remove({ admitted, isUser }: Owner, request: LimitedRequest): boolean {
    const wasAdmitted = admitted.delete(request);
    if (wasAdmitted) this.#counts[isUser ? 'users' : 'anonymous'] -= 1;
    return wasAdmitted;
  }

  #busyError(): HttpError {
    return new HttpError(429, 'The server has too many requests in progress. Retry in a moment.');
  }
}
