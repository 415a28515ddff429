// A semaphore for tests that check whether every permit is released.
import { FairSemaphore } from '../src/resources/fair-semaphore.ts';

/** A semaphore that counts its acquisitions and releases. */
export class CountingSemaphore extends FairSemaphore {
  acquired = 0;
  released = 0;

  override acquire(owner: object): Promise<void> | undefined {
    this.acquired += 1;
    return super.acquire(owner);
  }

  override release(): void {
    this.released += 1;
    super.release();
  }
}
