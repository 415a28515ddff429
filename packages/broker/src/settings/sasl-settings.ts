// The SASL configs of a listener: the enabled mechanisms, and the configs of each.
import { JaasError, parseJaasOptions } from './jaas-config.ts';
import { oauthSettings, type OauthSettings } from './oauth-settings.ts';
import type { SettingValues } from './setting-values.ts';

export const SASL_MECHANISMS = ['PLAIN', 'SCRAM-SHA-256', 'SCRAM-SHA-512', 'OAUTHBEARER'] as const;
export type SaslMechanism = (typeof SASL_MECHANISMS)[number];

export interface MechanismSettings {
  readonly name: SaslMechanism;
  /** The session lifetime in ms, within which the client must reauthenticate (KIP-368). 0 means unlimited. */
  readonly maxReauthMs: number;
}

export interface SaslSettings {
  readonly mechanisms: readonly MechanismSettings[];
  /**
   * The PLAIN users and passwords from `sasl.jaas.config`. If undefined, PLAIN checks the stored SCRAM
   * credentials.
   */
  readonly plainUsers: ReadonlyMap<string, string> | undefined;
  /** Undefined if OAUTHBEARER is not enabled. */
  readonly oauth: OauthSettings | undefined;
}

export function saslSettings(listener: string, values: SettingValues): SaslSettings {
  const names = values.ofListener(listener).list('sasl.enabled.mechanisms');
  const known = SASL_MECHANISMS.filter((mechanism) => names.includes(mechanism));
  values.require(
    known.length === names.length && known.length > 0,
    `sasl.enabled.mechanisms of the listener ${listener} is ${names.join(',') || 'empty'}. The ` + `supported mechanisms are ${SASL_MECHANISMS.join(', ')}.`,
  );
  return {
    mechanisms: known.map((name) => ({
      name,
      maxReauthMs: values.ofMechanism(listener, name).number('connections.max.reauth.ms'),
    })),
    plainUsers: known.includes('PLAIN') ? plainUsers(values.ofMechanism(listener, 'PLAIN')) : undefined,
    oauth: known.includes('OAUTHBEARER') ? oauthSettings(listener, values) : undefined,
  };
}

const USER = 'user_';

function plainUsers(values: SettingValues): ReadonlyMap<string, string> | undefined {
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
  const users = [...options].filter(([name]) => name.startsWith(USER));
  return users.length === 0
    ? undefined
    : new Map(users.map(([name, password]) => [name.slice(USER.length), password]));
}
