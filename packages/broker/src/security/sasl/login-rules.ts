// Builds a listener's SASL mechanisms from its config and the stored credentials.
import type { Clock } from '@moldau/runtime';
import { ScramMechanism, scramKey } from '../../image/scram-credential.ts';
import type { MechanismSettings, SaslSettings } from '../../settings/sasl-settings.ts';
import type { Logger } from '../../telemetry/logger.ts';
import type { OauthSettings } from '../../settings/oauth-settings.ts';
import { saltedPassword } from '../scram/salted-password.ts';
import { TokenLogins, type TokenLoginSurroundings } from '../tokens/token-logins.ts';
import { oauthBearerExchange } from './oauth-bearer.ts';
import type { ReadUrl } from './signed-tokens.ts';
import type { LoginRules, OfferedMechanism } from './login.ts';
import { PEER_MECHANISM, type Membership } from './membership.ts';
import { peerExchange } from './peer-exchange.ts';
import { KeptPasswords, passwordsOfSettings, type SaltPassword } from './passwords.ts';
import { plainExchange } from './plain.ts';
import { scramExchange, type ScramHash } from './scram.ts';

const NONCE_BYTES = 24;
/** A fake SCRAM credential for an unknown user is modelled on one of this many real users. */
const MODEL_USERS = 32;

export interface LoginSurroundings extends TokenLoginSurroundings {
  readonly clock: Clock;
  readonly failureDelayMs: () => number;
  /** Fetches the JWKS. */
  readonly readUrl: ReadUrl;
  readonly logger: Logger;
  /** Undefined unless the broker runs in cluster mode. */
  readonly members: Membership | undefined;
}

/** @param sasl undefined if the listener does not require SASL */
export function loginRulesOf(sasl: SaslSettings | undefined, surroundings: LoginSurroundings): LoginRules {
  const { clock, failureDelayMs, image, members, random } = surroundings;
  const mechanisms = new Map(
    sasl?.mechanisms.map((mechanism): [string, OfferedMechanism] => [
      mechanism.name,
      { maxReauthMs: mechanism.maxReauthMs, begin: beginOf(mechanism, sasl, surroundings) },
    ]),
  );
  if (members !== undefined)
    mechanisms.set(PEER_MECHANISM, {
      maxReauthMs: 0,
      begin: (caller) => peerExchange(members, random, caller.binding),
    });
  return { open: sasl === undefined, mechanisms, clock, failureDelayMs, image };
}

function beginOf(
  { name }: MechanismSettings,
  { plainUsers, oauth }: SaslSettings,
  surroundings: LoginSurroundings,
): OfferedMechanism['begin'] {
  const { image, random, threads } = surroundings;
  if (name === 'PLAIN') {
    if (plainUsers !== undefined) {
      const check = passwordsOfSettings(plainUsers);
      return () => plainExchange(check);
    }
    const salt: SaltPassword = (password, salting) => saltedPassword(password, salting, threads);
    const kept = new KeptPasswords(image, salt, random);
    return ({ address }) =>
      plainExchange(async (user, password) => {
        // Look the credential up first. If it changes during the check, SaslAuthenticator rejects the
        // outdated one.
        const credential = kept.find(user);
        return (await kept.check(user, password, address)) && (credential ?? false);
      });
  }
  if (name === 'OAUTHBEARER') {
    // Loaded only if OAUTHBEARER is enabled.
    const tokens = import('./signed-tokens.ts').then(
      ({ SignedTokens }) => new SignedTokens(oauth as OauthSettings, surroundings),
    );
    return () => oauthBearerExchange(async (token) => (await tokens).check(token));
  }
  const pepper = random.bytes(32);
  const [hash, mechanism] = (
    name === 'SCRAM-SHA-256'
      ? ['sha256', ScramMechanism.SCRAM_SHA_256]
      : ['sha512', ScramMechanism.SCRAM_SHA_512]
  ) as [ScramHash, number];
  const tokens = new TokenLogins(mechanism, surroundings);
  const users = {
    pepper,
    some(number: number) {
      const all = image().scramCredentials.values();
      const models = all
        .filter((each) => each.mechanism === mechanism)
        .take(MODEL_USERS)
        .toArray();
      return models[number % models.length];
    },
    token: (id: string) => tokens.find(id),
    credential: (user: string) => image().scramCredentials.get(scramKey(user, mechanism)),
  };
  return () => scramExchange(hash, users, Buffer.from(random.bytes(NONCE_BYTES)).toString('base64url'));
}
