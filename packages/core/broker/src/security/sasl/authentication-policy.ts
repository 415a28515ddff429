// Builds a listener's SASL mechanisms from its config and the stored credentials.
import type { Clock } from '@moldau/runtime';
import type { MechanismConfig, OauthConfig, SaslConfig } from '../../config/sasl-config.ts';
import { scramKey, ScramMechanism } from '../../metadata-image/credentials.ts';
import type { Logger } from '../../instrumentation/logger.ts';
import { saltedPassword } from '../scram-credentials.ts';
import { type TokenCredentialDeps, TokenCredentials } from '../tokens/token-credentials.ts';
import type { AuthenticationPolicy, EnabledMechanism } from './authenticator.ts';
import type { ReadUrl } from './jwt-validator.ts';
import { oauthBearerExchange } from './oauth-bearer.ts';
import {
  type Membership,
  PEER_MECHANISM,
  peerExchange,
  singleNodeMembership,
} from './peer-authentication.ts';
import {
  createStaticPasswordCheck,
  isOverridden,
  plainExchange,
  type SaltPassword,
  StoredPasswordVerifier,
} from './plain.ts';
import { scramExchange, type ScramHash } from './scram.ts';

const NONCE_BYTES = 24;
/**
 * An unknown user gets a fake SCRAM credential, to hide that the user does not exist. The fake credential's
 * salt length and iteration count are copied from one of the first `SAMPLED_USERS` real users.
 */
const SAMPLED_USERS = 32;

export interface AuthenticationDeps extends TokenCredentialDeps {
  readonly clock: Clock;
  readonly failureDelayMs: () => number;
  /** Fetches the JSON Web Key Set (JWKS) for OAUTHBEARER. */
  readonly readUrl: ReadUrl;
  readonly logger: Logger;
  /**
   * The credentials for authenticating the cluster's other processes. Undefined unless the broker runs in
   * cluster mode.
   */
  readonly membership: Membership | undefined;
  /** The secret from which a single node derives the credentials of its Connect worker. */
  readonly processSecret?: string | undefined;
  /** See `StartOptions.startupUsers`. */
  readonly startupUsers?: readonly string[] | undefined;
}

/** @param sasl the listener's SASL config, or undefined if the listener does not require SASL */
export function createAuthenticationPolicy(
  sasl: SaslConfig | undefined,
  deps: AuthenticationDeps,
): AuthenticationPolicy {
  const { clock, failureDelayMs, image, processSecret, random, startupUsers } = deps;
  const membership =
    deps.membership ?? (processSecret === undefined ? undefined : singleNodeMembership(processSecret));
  const mechanisms = new Map(
    sasl?.mechanisms.map((mechanism): [string, EnabledMechanism] => [
      mechanism.name,
      { maxReauthMs: mechanism.maxReauthMs, createExchange: createExchangeFactory(mechanism, sasl, deps) },
    ]),
  );
  if (membership !== undefined)
    mechanisms.set(PEER_MECHANISM, {
      maxReauthMs: 0,
      createExchange: (client) => peerExchange(membership, random, client.binding),
    });
  return { allowsAnonymous: sasl === undefined, mechanisms, clock, failureDelayMs, image, startupUsers };
}

function createExchangeFactory(
  { name }: MechanismConfig,
  { plainUsers, oauth }: SaslConfig,
  deps: AuthenticationDeps,
): EnabledMechanism['createExchange'] {
  const { image, random, useThreads } = deps;
  if (name === 'PLAIN') {
    const checkStatic = plainUsers && createStaticPasswordCheck(plainUsers);
    const saltPassword: SaltPassword = (password, salting) => saltedPassword(password, salting, useThreads);
    const passwords = new StoredPasswordVerifier(image, saltPassword, random);
    return ({ address }) =>
      plainExchange(async (user, password) => {
        if (checkStatic !== undefined && !isOverridden(plainUsers, image(), user))
          return checkStatic(user, password) && { staticUser: user };
        // Look the credential up before checking the password. If the credential changes during the check,
        // SaslAuthenticator sees that the returned credential is outdated and does not admit the client.
        const credential = passwords.find(user);
        return (await passwords.check(user, password, address)) && (credential ?? false);
      });
  }
  if (name === 'OAUTHBEARER') {
    // Import the JWT validator lazily, so that it is loaded only if OAUTHBEARER is enabled.
    const jwtValidator = import('./jwt-validator.ts').then(
      ({ JwtValidator }) => new JwtValidator(oauth as OauthConfig, deps),
    );
    return () => oauthBearerExchange(async (token) => (await jwtValidator).validate(token));
  }
  const pepper = random.bytes(32);
  const [hash, mechanism] = (
    name === 'SCRAM-SHA-256'
      ? ['sha256', ScramMechanism.SCRAM_SHA_256]
      : ['sha512', ScramMechanism.SCRAM_SHA_512]
  ) as [ScramHash, number];
  const tokens = new TokenCredentials(mechanism, deps);
  const users = {
    pepper,
    sampleCredential(seed: number) {
      const all = image().scramCredentials.values();
      const samples = all
        .filter((each) => each.mechanism === mechanism)
        .take(SAMPLED_USERS)
        .toArray();
      return samples[seed % samples.length];
    },
    findToken: (id: string) => tokens.find(id),
    findCredential: (user: string) => image().scramCredentials.get(scramKey(user, mechanism)),
  };
  return () => scramExchange(hash, users, Buffer.from(random.bytes(NONCE_BYTES)).toString('base64url'));
}
