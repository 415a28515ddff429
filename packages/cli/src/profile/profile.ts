// Profiles: named connection configs, stored in one file per user.
//
//   use: prod                       the default profile
//   profiles:
//     prod:
//       brokers: [a:9092, b:9092]
//       tls: { ca: /etc/ssl/prod.pem }
//       sasl: { mechanism: SCRAM-SHA-512, user: me, passwordEnv: PROD_PASSWORD }
//
// Invariants:
// - Only the owner can read the file (mode 0600), and it is replaced atomically.
// - A password is stored only if the user passed --sasl-password.

import type { SaslMechanism } from '../command/connection-options.ts';

export interface Profile {
  readonly brokers: readonly string[];
  readonly clientId?: string;
  /** Request timeout in ms. */
  readonly timeout?: number;
  readonly tls?: ProfileTls;
  readonly sasl?: ProfileSasl;
}

/** `ca`, `cert` and `key` are absolute file paths. */
export interface ProfileTls {
  readonly ca?: string;
  readonly cert?: string;
  readonly key?: string;
  readonly serverName?: string;
  readonly insecure?: boolean;
}

export interface ProfileSasl {
  readonly mechanism: SaslMechanism;
  readonly user?: string;
  readonly passwordEnv?: string;
  readonly passwordFile?: string;
  readonly password?: string;
}

export interface ProfileFile {
  readonly use?: string;
  readonly profiles: Readonly<Record<string, Profile>>;
}

/** Returns the profile with its password masked. */
export function withoutSecrets(profile: Profile): Profile {
  if (profile.sasl?.password === undefined) return profile;
  return { ...profile, sasl: { ...profile.sasl, password: '********' } };
}
