// Limits how many large requests are processed concurrently.
//
// A decoded array element takes up to 1 KB, many times the wire size that request-memory.ts accounts for. A
// dozen requests with 100,000 elements each would need 500 MB of heap.
//
//   up to 5,000 elements    unlimited (`AT_ONCE_ELEMENTS`)
//   up to 20,000            three at a time
//   more                    one at a time
//
// A request waits before it is decoded. Waiting requests are served round-robin by connection.
//
// Invariants:
// - A permit is released exactly once, when its request completes or starts waiting for records or other
//   clients.
// - A request that holds a permit never waits for response memory. It would have to either block other
//   requests or stay in memory without a permit.
import { TooManyElements } from '@moldau/protocol';
import { Places } from '../fairness/places.ts';

/** Requests with more elements than this are processed one at a time. */
export const LONG_ELEMENTS = 20_000;
const LONG_PLACES = 3;

export interface LongRequest<Read> {
  readonly read: Read;
  /** Releases the permit. Idempotent. */
  readonly leave: () => void;
}

export class LongRequests {
  readonly #long = new Places(LONG_PLACES);
  readonly #longest = new Places(1);

  /** @param decode is called again with a higher limit if the request exceeds the first one */
  async begin<Read>(
    owner: object,
    maxElements: number,
    read: (maxElements: number) => Promise<Read>,
  ): Promise<LongRequest<Read>> {
    if (maxElements > LONG_ELEMENTS) {
      try {
        return await inPlace(this.#long, owner, () => read(LONG_ELEMENTS));
      } catch (error) {
        if (!(error instanceof TooManyElements)) throw error;
      }
      return await inPlace(this.#longest, owner, () => read(maxElements));
    }
    return await inPlace(this.#long, owner, () => read(maxElements));
  }
}

async function inPlace<Read>(
  places: Places,
  owner: object,
  read: () => Promise<Read>,
): Promise<LongRequest<Read>> {
  await places.take(owner);
  let taken = true;
  const leave = (): void => {
    if (taken) places.leave();
    taken = false;
  };
  try {
    return { read: await read(), leave };
  } catch (error) {
    leave();
    throw error;
  }
}
