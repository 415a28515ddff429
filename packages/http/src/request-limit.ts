// Limits the requests that a listener has in progress, without letting one client lock out the others. An
// owner is a user, or the address of a client that has not authenticated.
//
// At the limit, the owner with the most requests loses one:
//
// 1. its oldest request that waits for the client, to send the body or to read the response;
// 2. otherwise its newest request. That is the new request itself if no other owner has more.
//
// Invariant: at most `maxRequests` requests are admitted.
import { HttpError } from './http-error.ts';

export interface LimitedRequest {
  readonly isWaitingForClient: () => boolean;
  /** Ends the request to make room for another. */
  readonly abort: () => void;
}

export class RequestLimit {
  readonly #maxRequests: number;
  /** Each set is ordered by age, oldest first. */
  readonly #byOwner = new Map<string, Set<LimitedRequest>>();
  #count = 0;

  constructor(maxRequests: number) {
    this.#maxRequests = maxRequests;
  }

  /**
   * Returns a function that releases the request.
   *
   * @throws HttpError 429 if no other request can make room
   */
  admit(owner: string, request: LimitedRequest): () => void {
    if (this.#count >= this.#maxRequests) this.#makeRoom(owner);
    this.#byOwner.set(owner, (this.#byOwner.get(owner) ?? new Set<LimitedRequest>()).add(request));
    this.#count += 1;
    return () => this.#release(owner, request);
  }

  #makeRoom(owner: string): void {
    const sizeOf = (name: string): number => (this.#byOwner.get(name)?.size ?? 0) + Number(name === owner);
    const most = Math.max(sizeOf(owner), ...this.#byOwner.keys().map(sizeOf));
    const largest = this.#byOwner.entries().filter(([name]) => sizeOf(name) === most);
    const candidates = largest.flatMap(([name, own]) => own.values().map((request) => ({ name, request })));
    let victim: { readonly name: string; readonly request: LimitedRequest } | undefined;
    for (const candidate of candidates) {
      const isWaiting = candidate.request.isWaitingForClient();
      if (isWaiting || most > sizeOf(owner)) victim = candidate;
      if (isWaiting) break;
    }
    if (victim === undefined)
      throw new HttpError(429, `The server has ${this.#count} requests in progress. Retry in a moment.`);
    this.#release(victim.name, victim.request);
    victim.request.abort();
  }

  #release(owner: string, request: LimitedRequest): void {
    const requests = this.#byOwner.get(owner);
    if (requests?.delete(request) !== true) return;
    if (requests.size === 0) this.#byOwner.delete(owner);
    this.#count -= 1;
  }
}
