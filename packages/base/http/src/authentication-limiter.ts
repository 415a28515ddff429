// Limits the authentication attempts that are in progress, per client address and in total. The caller delays
// a failed attempt, so the first limit also bounds the rate of password guesses.
import { HttpError } from './http-error.ts';

export const MAX_AUTHENTICATIONS_PER_ADDRESS = 32;
const MAX_AUTHENTICATIONS = 4096;
/** Above this total, an address may have only one attempt, so that few addresses cannot block all logins. */
const CROWDED_AUTHENTICATIONS = 1024;

export class AuthenticationLimiter {
  readonly #countByAddress = new Map<string, number>();
  #total = 0;

  /** @throws HttpError 429 if too many attempts are in progress */
  async run<Result>(address: string, attempt: () => Promise<Result>): Promise<Result> {
    const counts = this.#countByAddress;
    const count = counts.get(address) ?? 0;
    const maxCount = this.#total < CROWDED_AUTHENTICATIONS ? MAX_AUTHENTICATIONS_PER_ADDRESS : 1;
    if (count >= maxCount || this.#total >= MAX_AUTHENTICATIONS)
      throw new HttpError(429, 'Too many authentication attempts are in progress. Retry in a moment.');
    counts.set(address, count + 1);
    this.#total += 1;
    try {
      return await attempt();
    } finally {
      this.#total -= 1;
      const remaining = counts.get(address)! - 1;
      if (remaining === 0) counts.delete(address);
      else counts.set(address, remaining);
    }
  }
}
