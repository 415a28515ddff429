// Verifies the credentials of HTTP requests against the users of a SASL listener. A password is accepted if
// the listener's PLAIN or SCRAM mechanism would accept it, and a bearer token if OAUTHBEARER would.
//
// Invariants:
// - Passwords are hashed on the thread pool, one at a time (see plain.ts).
// - A failed attempt is audited, and its response is delayed, as for SASL.
import { sleep } from '@moldau/primitives';
import type { Clock, Random } from '@moldau/runtime';
import type { SaslConfig } from '../../config/sasl-config.ts';
import { ScramMechanism } from '../../metadata-image/credentials.ts';
import type { MetadataImage } from '../../metadata-image/image.ts';
import type { AuditLog } from '../../instrumentation/audit-log.ts';
import type { Logger } from '../../instrumentation/logger.ts';
import { canAuthenticate, isReplaced } from '../revocation.ts';
import { saltedPassword } from '../scram-credentials.ts';
import { ANONYMOUS } from './authenticator.ts';
import type { JwtValidator, ReadUrl } from './jwt-validator.ts';
import { createStaticPasswordCheck, isOverridden, StoredPasswordVerifier } from './plain.ts';

export type HttpCredentials =
  | { readonly scheme: 'basic'; readonly user: string; readonly password: string }
  | { readonly scheme: 'bearer'; readonly token: string };

export interface HttpAuthenticatorDeps {
  readonly clock: Clock;
  readonly random: Random;
  readonly logger: Logger;
  readonly audit: Pick<AuditLog, 'authenticationFailed'>;
  readonly image: () => MetadataImage;
  readonly readUrl: ReadUrl;
  readonly failureDelayMs: () => number;
}

export class HttpAuthenticator {
  readonly #sasl: SaslConfig;
  readonly #deps: HttpAuthenticatorDeps;
  readonly #checkStaticPassword: ReturnType<typeof createStaticPasswordCheck> | undefined;
  /** Verifies the PLAIN users whose static password is overridden. */
  readonly #overridingPasswords: StoredPasswordVerifier | undefined;
  readonly #storedPasswords: StoredPasswordVerifier | undefined;
  #jwtValidator: Promise<JwtValidator> | undefined;

  constructor(sasl: SaslConfig, deps: HttpAuthenticatorDeps) {
    this.#sasl = sasl;
    this.#deps = deps;
    this.#checkStaticPassword = sasl.plainUsers && createStaticPasswordCheck(sasl.plainUsers);
    const createVerifier = (mechanisms?: readonly number[]): StoredPasswordVerifier =>
      new StoredPasswordVerifier(
        deps.image,
        (password, salting) => saltedPassword(password, salting, true),
        deps.random,
        mechanisms,
      );
    const mechanisms = findStoredMechanisms(sasl);
    this.#storedPasswords = mechanisms.length === 0 ? undefined : createVerifier(mechanisms);
    this.#overridingPasswords = sasl.plainUsers && createVerifier();
  }

  /** Resolves to the user name, or to undefined if the credentials are wrong. */
  async authenticate(credentials: HttpCredentials, address: string): Promise<string | undefined> {
    const { clock, audit, failureDelayMs } = this.#deps;
    const user =
      credentials.scheme === 'bearer'
        ? await this.#verifyToken(credentials.token)
        : await this.#verifyPassword(credentials.user, credentials.password, address);
    if (user !== undefined) return user;
    audit.authenticationFailed({ principal: ANONYMOUS, clientHost: address }, 'listener HTTP');
    await sleep(clock, failureDelayMs());
    return undefined;
  }

  async #verifyPassword(user: string, password: string, address: string): Promise<string | undefined> {
    // The empty name is the brokers' principal, which bypasses ACLs.
    if (user === '' || password === '') return undefined;
    const { image, clock } = this.#deps;
    const overridden = isOverridden(this.#sasl.plainUsers, image(), user);
    if (!overridden && this.#checkStaticPassword?.(user, password) === true) return user;
    const passwords = overridden ? this.#overridingPasswords : this.#storedPasswords;
    const credential = passwords?.find(user);
    const matches = await passwords?.check(user, password, address);
    if (matches !== true || credential === undefined) return undefined;
    // The credential might have been changed or deleted while the password was being hashed.
    if (isReplaced(image(), credential)) return await this.#verifyPassword(user, password, address);
    return canAuthenticate(image(), credential, clock.now()) ? user : undefined;
  }

  async #verifyToken(token: string): Promise<string | undefined> {
    const { oauth } = this.#sasl;
    if (oauth === undefined) return undefined;
    this.#jwtValidator ??= import('./jwt-validator.ts').then(
      ({ JwtValidator }) => new JwtValidator(oauth, this.#deps),
    );
    return (await (await this.#jwtValidator).validate(token))?.user;
  }
}

/** Returns the SCRAM mechanisms whose stored credentials the listener accepts. */
function findStoredMechanisms({ mechanisms, plainUsers }: SaslConfig): number[] {
  const isEnabled = (mechanism: string): boolean => mechanisms.some(({ name }) => name === mechanism);
  const plainUsesStored = isEnabled('PLAIN') && plainUsers === undefined;
  return [
    ...(plainUsesStored || isEnabled('SCRAM-SHA-256') ? [ScramMechanism.SCRAM_SHA_256] : []),
    ...(plainUsesStored || isEnabled('SCRAM-SHA-512') ? [ScramMechanism.SCRAM_SHA_512] : []),
  ];
}
