// The SASL configs of a listener: the enabled mechanisms, and the configs of each.
import { JaasError, parseJaasOptions } from './jaas-config.ts';
import { parseOauthConfig, type OauthConfig } from './oauth-settings.ts';
import type { ConfigValues } from './setting-values.ts';

export const SASL_MECHANISMS = ['PLAIN', 'SCRAM-SHA-256', 'SCRAM-SHA-512', 'OAUTHBEARER'] as const;
export type SaslMechanism = (typeof SASL_MECHANISMS)[number];

export interface MechanismConfig {
  readonly name: SaslMechanism;
  /** The session lifetime in ms, within which the client must reauthenticate (KIP-368). 0 means unlimited. */
  readonly maxReauthMs: number;
}

export interface SaslConfig {
  readonly mechanisms: readonly MechanismConfig[];
  /**
   * The PLAIN users and passwords from `sasl.jaas.config`. If undefined, PLAIN checks the stored SCRAM
   * credentials.
   */
  readonly plainUsers: ReadonlyMap<string, string> | undefined;
  /** Undefined if OAUTHBEARER is not enabled. */
  readonly oauth: OauthConfig | undefined;
}

export function parseSaslConfig(listener: string, values: ConfigValues): SaslConfig {
  const names = values.forListener(listener).list('sasl.enabled.mechanisms');
  const known = SASL_MECHANISMS.filter((mechanism) => names.includes(mechanism));
  values.require(
    known.length === names.length && known.length > 0,
    `sasl.enabled.mechanisms of the listener ${listener} is ${names.join(',') || 'empty'}. The ` + `supported mechanisms are ${SASL_MECHANISMS.join(', ')}.`,
  );
  return {
    mechanisms: known.map((name) => ({
      name,
      maxReauthMs: values.forMechanism(listener, name).number('connections.max.reauth.ms'),
    })),
    plainUsers: known.includes('PLAIN') ? plainUsers(values.forMechanism(listener, 'PLAIN')) : undefined,
    oauth: known.includes('OAUTHBEARER') ? parseOauthConfig(listener, values) : undefined,
  };
}

const USER_PREFIX = 'user_';

function plainUsers(values: ConfigValues): ReadonlyMap<string, string> | undefined {
  const text = values.text('sasl.jaas.config');
  if (text === null) return undefined;
  let options: ReadonlyMap<string, string>;
  try {
    options = parseJaasOptions(text);
  } catch (error) {
    if (!(error instanceof JaasError)) throw error;
    values.require(
      false,
      `Invalid sasl.jaas.config: ${error.message}. It has the form: org.apache.kafka.common.security.plain.PlainLoginModule required user_NAME="PASSWORD" ...;`,
    );
    return new Map();
  }
  const users = [...options].filter(([name]) => name.startsWith(USER_PREFIX));
  return users.length === 0
    ? undefined
    : new Map(users.map(([name, password]) => [name.slice(USER_PREFIX.length), password]));
}
