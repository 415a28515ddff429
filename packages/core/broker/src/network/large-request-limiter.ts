// Limits how many large requests are processed concurrently.
//
// A decoded array element takes up to 1 KB of heap, which is many times its wire size.
// connection-memory-pools.ts accounts only for the wire size. A dozen requests with 100,000 elements each
// would need 500 MB.
//
//   array elements                      concurrent requests
//   up to 5,000 (`MAX_SYNC_ELEMENTS`)   unlimited
//   up to 20,000                        three
//   more                                one
//
// A large request waits for a permit before it is decoded. Waiting requests are served round-robin by
// connection.
//
// Invariants:
// - A permit is released exactly once, when its request completes or starts waiting for records or for other
//   clients.
// - A request that holds a permit never waits for response memory. Waiting with the permit would block other
//   requests. Releasing the permit first would leave the decoded request in memory without any limit.
import { TooManyElements } from '@moldau/protocol';
import { FairSemaphore } from '../resources/fair-semaphore.ts';

/** Requests with more array elements than this are processed one at a time. */
export const MAX_LARGE_REQUEST_ELEMENTS = 20_000;
const MAX_CONCURRENT_LARGE_REQUESTS = 3;

export interface AdmittedRequest<Decoded> {
  readonly decoded: Decoded;
  /** Releases the permit. Idempotent. */
  readonly release: () => void;
}

export class LargeRequestLimiter {
  readonly #large = new FairSemaphore(MAX_CONCURRENT_LARGE_REQUESTS);
  readonly #huge = new FairSemaphore(1);

  /**
   * Waits for a permit, then decodes the request.
   * @param decode decodes the request, and throws TooManyElements if it has more array elements than the
   *   given limit. If `maxElements` allows a higher limit, `decode` is then called again with `maxElements`.
   */
  async admit<Decoded>(
    owner: object,
    maxElements: number,
    decode: (maxElements: number) => Promise<Decoded>,
  ): Promise<AdmittedRequest<Decoded>> {
    if (maxElements > MAX_LARGE_REQUEST_ELEMENTS) {
      try {
        return await decodeWithPermit(this.#large, owner, () => decode(MAX_LARGE_REQUEST_ELEMENTS));
      } catch (error) {
        if (!(error instanceof TooManyElements)) throw error;
      }
      return await decodeWithPermit(this.#huge, owner, () => decode(maxElements));
    }
    return await decodeWithPermit(this.#large, owner, () => decode(maxElements));
  }
}

async function decodeWithPermit<Decoded>(
  semaphore: FairSemaphore,
  owner: object,
  decode: () => Promise<Decoded>,
): Promise<AdmittedRequest<Decoded>> {
  await semaphore.acquire(owner);
  let held = true;
  const release = (): void => {
    if (held) semaphore.release();
    held = false;
  };
  try {
    return { decoded: await decode(), release };
  } catch (error) {
    release();
    throw error;
  }
}
