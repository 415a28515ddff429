import { Places } from '../fairness/places.ts';

/** A semaphore that counts its acquisitions and releases. */
export class CountingPlaces extends Places {
  taken = 0;
  left = 0;

  override take(owner: object): Promise<void> | undefined {
    this.taken += 1;
    return super.take(owner);
  }

  override leave(): void {
    this.left += 1;
    super.leave();
  }
}
