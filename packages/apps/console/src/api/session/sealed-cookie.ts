// A cookie whose value is encrypted and authenticated (JWE with AES-256-GCM), so that the server stores
// nothing. A value that exceeds a browser's limit is split across several cookies.
//
// Invariants:
// - A value that was altered, has expired or was sealed for another purpose is treated as missing.
// - Scripts cannot read the cookie.
import { createHmac } from 'node:crypto';
import type { Clock } from '@moldau/runtime';
import type { Context } from 'hono';
import { getCookie, setCookie } from 'hono/cookie';
import { EncryptJWT, jwtDecrypt } from 'jose';

const PART_CHARACTERS = 3800;
/** All parts must fit into the 16 KiB that Node.js allows for request headers. */
const MAX_PARTS = 3;

/** Returns whether the browser uses HTTPS, which a proxy may have terminated. */
export const isHttps = (c: Context): boolean =>
  c.req.url.startsWith('https:') || c.req.header('x-forwarded-proto')?.startsWith('https') === true;

export class SealedCookie<Value> {
  readonly #key: Uint8Array;
  readonly #namePrefix: string;
  readonly #partNames: readonly string[];
  readonly #clock: Clock;

  constructor(purpose: string, secret: string, clock: Clock) {
    const derive = (use: string) => createHmac('sha256', secret).update(`console ${purpose} ${use}`).digest();
    this.#key = derive('key');
    this.#namePrefix = `moldau-${purpose}-`;
    // Browsers share cookies between the ports of a host, so two clusters on localhost need different names.
    const name = this.#namePrefix + derive('name').toString('hex', 0, 3);
    this.#partNames = Array.from({ length: MAX_PARTS }, (_, part) => `${name}-${part}`);
    this.#clock = clock;
  }

  async read(c: Context): Promise<Value | undefined> {
    const sealed = this.#partNames.map((name) => getCookie(c, name) ?? '').join('');
    if (sealed === '') return undefined;
    return jwtDecrypt<{ value: Value }>(sealed, this.#key, {
      currentDate: new Date(this.#clock.now()),
      keyManagementAlgorithms: ['dir'],
      contentEncryptionAlgorithms: ['A256GCM'],
    }).then(
      ({ payload }) => payload.value,
      () => undefined,
    );
  }

  /** Returns whether the request has a cookie for this purpose, even one that another secret has sealed. */
  isSentWithAnyKey(c: Context): boolean {
    return Object.keys(getCookie(c)).some((name) => name.startsWith(this.#namePrefix));
  }

  /**
   * @param expiresMs in ms since the Unix epoch
   * @throws Error if the value is too large
   */
  async write(c: Context, value: Value, expiresMs: number): Promise<void> {
    const sealed = await new EncryptJWT({ value })
      .setProtectedHeader({ alg: 'dir', enc: 'A256GCM' })
      .setExpirationTime(new Date(expiresMs))
      .encrypt(this.#key);
    const maxLength = MAX_PARTS * PART_CHARACTERS;
    if (sealed.length > maxLength)
      throw new Error(
        `The session needs ${sealed.length} bytes of cookies, but the limit is ${maxLength}. Remove claims from the access token.`,
      );
    this.#send(c, sealed, Math.ceil((expiresMs - this.#clock.now()) / 1000));
  }

  clear(c: Context): void {
    this.#send(c, '', 0);
  }

  #send(c: Context, sealed: string, maxAge: number): void {
    // `Strict` would withhold the cookie when an OIDC provider redirects back.
    const options = { path: '/api/', httpOnly: true, secure: isHttps(c), sameSite: 'Lax' } as const;
    for (const [i, name] of this.#partNames.entries()) {
      const part = sealed.slice(i * PART_CHARACTERS, (i + 1) * PART_CHARACTERS);
      if (part !== '') setCookie(c, name, part, { ...options, maxAge });
      else if (getCookie(c, name) !== undefined) setCookie(c, name, '', { ...options, maxAge: 0 });
    }
  }
}
