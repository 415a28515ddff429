// Remembers verified credentials for a short time, so that an API with many small requests does not verify
// a password or a token for each of them.
//
// Invariants:
// - Only a success is remembered. Concurrent requests with the same credentials share one verification.
// - A result is used for at most `lifetimeMs` after its verification has completed.
import type { Clock } from '@moldau/runtime';

export const MAX_CACHED_CREDENTIALS = 4096;

export class CredentialCache {
  readonly #users = new Map<string, Promise<string | undefined>>();
  readonly #clock: Pick<Clock, 'setTimer'>;
  readonly #lifetimeMs: number;

  constructor(clock: Pick<Clock, 'setTimer'>, lifetimeMs: number) {
    this.#clock = clock;
    this.#lifetimeMs = lifetimeMs;
  }

  /** @param verify resolves to the user, or to undefined if the credentials are wrong */
  get(key: string, verify: () => Promise<string | undefined>): Promise<string | undefined> {
    const cached = this.#users.get(key);
    if (cached !== undefined) return cached;
    const verification = verify();
    if (this.#users.size >= MAX_CACHED_CREDENTIALS) return verification;
    this.#users.set(key, verification);
    const forget = (): void => void this.#users.delete(key);
    verification.then(
      (user) => (user === undefined ? forget() : void this.#clock.setTimer(this.#lifetimeMs, forget)),
      forget,
    );
    return verification;
  }
}
