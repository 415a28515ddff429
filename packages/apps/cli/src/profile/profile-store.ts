// Profiles: named connection configs, stored in one file per user. The file is JSON rather than YAML, so that
// commands do not have to load a YAML parser. `use` names the default profile.
//
//   { "use": "prod",
//     "profiles": {
//       "prod": {
//         "brokers": ["a:9092", "b:9092"],
//         "tls": { "ca": "/etc/ssl/prod.pem" },
//         "sasl": { "mechanism": "SCRAM-SHA-512", "user": "me", "passwordEnv": "PROD_PASSWORD" } } } }
//
// Invariants:
// - Only the owner can read the file (mode 0600), and it is replaced atomically.
// - A password is stored only if the user passed --sasl-password.

import { mkdirSync, readFileSync } from 'node:fs';
import { homedir } from 'node:os';
import { dirname, join } from 'node:path';
import type { RegistryAuth, SaslMechanism } from '@moldau/runtime/node/connection-variables';
import { usageFailure } from '../command/command-failure.ts';
import { writePrivateFile } from '@moldau/runtime/node/private-file';

export interface Profile {
  readonly brokers: readonly string[];
  readonly clientId?: string;
  /** Request timeout in ms. */
  readonly timeout?: number;
  readonly tls?: ProfileTls;
  readonly sasl?: ProfileSasl;
  readonly registry?: ProfileRegistry;
}

/** The schema registry of a profile. `passwordFile`, `ca`, `cert` and `key` are absolute file paths. */
export interface ProfileRegistry {
  /** It contains no credentials. */
  readonly url: string;
  /** With `kafka`, the registry gets the profile's SASL credentials and certificates. */
  readonly auth?: RegistryAuth | undefined;
  readonly user?: string | undefined;
  readonly passwordEnv?: string | undefined;
  readonly passwordFile?: string | undefined;
  readonly ca?: string | undefined;
  readonly cert?: string | undefined;
  readonly key?: string | undefined;
}

/** The TLS options of a profile. `ca`, `cert` and `key` are absolute file paths. */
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
  /** The name of the default profile, if there is one. */
  readonly use?: string;
  readonly profiles: Readonly<Record<string, Profile>>;
}

/** Returns the profile with its password masked. */
export function withoutSecrets(profile: Profile): Profile {
  if (profile.sasl?.password === undefined) return profile;
  return { ...profile, sasl: { ...profile.sasl, password: '********' } };
}

const DIRECTORY_MODE = 0o700;

/**
 * Returns `$MOLDAU_CONFIG`, or `moldau/profiles.json` in the user's config directory (XDG, or APPDATA on
 * Windows).
 */
export function profilesPath(
  environment: Readonly<Record<string, string | undefined>> = process.env,
): string {
  const { MOLDAU_CONFIG: explicitPath, XDG_CONFIG_HOME: xdg, APPDATA: windows } = environment;
  if (explicitPath !== undefined && explicitPath !== '') return explicitPath;
  const directory =
    xdg !== undefined && xdg !== ''
      ? xdg
      : process.platform === 'win32' && windows !== undefined
        ? windows
        : join(environment.HOME ?? homedir(), '.config');
  return join(directory, 'moldau', 'profiles.json');
}

/**
 * Reads the profiles. Returns no profiles if the file does not exist.
 * @throws CommandFailure if the file is unreadable or invalid
 */
export function readProfiles(path: string = profilesPath()): ProfileFile {
  let text: string;
  try {
    text = readFileSync(path, 'utf8');
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === 'ENOENT') return { profiles: {} };
    throw usageFailure(`Cannot read the profiles: ${(error as Error).message}`);
  }
  try {
    return validateProfileFile(JSON.parse(text));
  } catch (error) {
    throw usageFailure(
      `The profiles file ${path} is invalid: ${(error as Error).message}`,
      'Repair or remove the file.',
    );
  }
}

export function writeProfiles(file: ProfileFile, path: string = profilesPath()): void {
  mkdirSync(dirname(path), { recursive: true, mode: DIRECTORY_MODE });
  writePrivateFile(path, `${JSON.stringify(file, null, 2)}\n`);
}

function validateProfileFile(value: unknown): ProfileFile {
  if (typeof value !== 'object' || value === null) throw new Error('expected a JSON object');
  const { use, profiles } = value as { use?: unknown; profiles?: unknown };
  if (use !== undefined && typeof use !== 'string') throw new Error('"use" must be a string');
  if (typeof profiles !== 'object' || profiles === null) throw new Error('"profiles" is missing');
  const found: Record<string, Profile> = Object.create(null) as Record<string, Profile>;
  for (const [name, profile] of Object.entries(profiles as Record<string, Profile | null>)) {
    const brokers = profile?.brokers;
    if (
      profile === null ||
      !Array.isArray(brokers) ||
      !brokers.every((broker) => typeof broker === 'string')
    ) {
      throw new Error(`profile ${name} has no brokers`);
    }
    if (profile.registry !== undefined && typeof profile.registry?.url !== 'string')
      throw new Error(`the registry of profile ${name} has no url`);
    found[name] = profile;
  }
  return use === undefined ? { profiles: found } : { use, profiles: found };
}
