// The SASL configs of a listener: the enabled mechanisms, and the configs of each mechanism.
//
// `sasl.jaas.config` has this form:
//
//   org.apache.kafka.common.security.plain.PlainLoginModule required user_alice="secret" user_bob='other';
//
// Kafka reads this text with java.io.StreamTokenizer, so quoting, escapes and comments follow that class.
// test/compatibility/oracle/security-configs compares both parsers.
//
// Invariants:
// - An error never quotes `sasl.jaas.config`, because it contains passwords.
import type { ConfigOf } from './config-definition.ts';
import type { ConfigValues } from './config-lookup.ts';
import { SASL_CONFIGS } from './definitions/security-configs.ts';

const CONTROL_FLAG = /^(?:required|requisite|sufficient|optional)$/i;

/**
 * The OAUTHBEARER configs of a listener: the source of the signing keys, and the claims that a JWT must have.
 */
export type OauthConfig = ConfigOf<typeof SASL_CONFIGS.oauth>;

const JWKS_URL = /^(?:https?|file):\/\//;

const SASL_MECHANISMS = ['PLAIN', 'SCRAM-SHA-256', 'SCRAM-SHA-512', 'OAUTHBEARER'] as const;
type SaslMechanism = (typeof SASL_MECHANISMS)[number];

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
  const names = values.forListener(listener).get(SASL_CONFIGS.mechanisms);
  const known = SASL_MECHANISMS.filter((mechanism) => names.includes(mechanism));
  values.require(
    SASL_CONFIGS.mechanisms,
    known.length === names.length && known.length > 0,
    `sasl.enabled.mechanisms of the listener ${listener} is ${names.join(',') || 'empty'}. The ` +
      `supported mechanisms are ${SASL_MECHANISMS.join(', ')}.`,
  );
  return {
    mechanisms: known.map((name) => ({
      name,
      maxReauthMs: values.forMechanism(listener, name).get(SASL_CONFIGS.maxReauthMs),
    })),
    plainUsers: known.includes('PLAIN') ? plainUsers(values.forMechanism(listener, 'PLAIN')) : undefined,
    oauth: known.includes('OAUTHBEARER') ? parseOauthConfig(listener, values) : undefined,
  };
}

/** The JAAS config is malformed. */
class JaasError extends Error {
  override readonly name = 'JaasError';
}

interface Token {
  /** The value of a word or a quoted string. Undefined for numbers and punctuation. */
  readonly text: string | undefined;
  readonly source: string;
  readonly position: number;
}

const TOKEN = new RegExp(
  [
    // As in StreamTokenizer, a single slash also starts a line comment.
    String.raw`(?<skipped>[\0- ]+|/\*[^]*?(?:\*/|$)|/[^]?[^\r\n]*)`,
    String.raw`-?[\d.]+`,
    String.raw`(?<word>[A-Za-z_$\xa0-\uffff][\w$.\xa0-\uffff-]*)`,
    // The end of the line also ends a quoted string.
    String.raw`(?<quote>["'])(?<quoted>(?:\\[^]|(?!\k<quote>)[^\\\r\n])*)\k<quote>?`,
    '[^]',
  ].join('|'),
  'g',
);
const ESCAPES: Readonly<Record<string, string>> = {
  a: '\x07',
  b: '\b',
  f: '\f',
  n: '\n',
  r: '\r',
  t: '\t',
  v: '\v',
};

/**
 * Returns the options of the config's single login module.
 * @throws JaasError
 */
export function parseJaasOptions(config: string): ReadonlyMap<string, string> {
  const tokens = tokenize(config);
  const fail = (expected: string, token: Token | undefined): never => {
    const location = token === undefined ? 'at the end' : `at character ${token.position + 1}`;
    throw new JaasError(`expected ${expected} ${location}`);
  };
  const module = tokens.next().value;
  const flag = tokens.next().value;
  if (module?.text === undefined) fail('the class name of a login module', module);
  if (!CONTROL_FLAG.test(flag?.text ?? '')) fail('a control flag such as "required"', flag);
  const options = new Map<string, string>();
  for (let key = tokens.next().value; key?.source !== ';'; key = tokens.next().value) {
    const name = key?.text ?? fail('an option name or ";"', key);
    const equals = tokens.next().value;
    const value = tokens.next().value;
    if (equals?.source !== '=') fail('"=" (quote option names that contain special characters)', equals);
    options.set(
      name,
      value?.text ?? fail('an option value (quote values that do not start with a letter)', value),
    );
  }
  const extra = tokens.next().value;
  if (extra !== undefined) fail('only one login module, but found more text', extra);
  return options;
}

function* tokenize(config: string): Generator<Token, undefined> {
  for (const match of config.matchAll(TOKEN)) {
    const { skipped, word, quoted } = match.groups ?? {};
    if (skipped !== undefined) continue;
    yield { text: quoted === undefined ? word : unescape(quoted), source: match[0], position: match.index };
  }
}

function unescape(quoted: string): string {
  return quoted.replaceAll(/\\(?:([0-3][0-7]{0,2}|[4-7][0-7]?)|([^]))/g, (_, octal?: string, other = '') =>
    octal === undefined
      ? (ESCAPES[other as string] ?? (other as string))
      : String.fromCharCode(Number.parseInt(octal, 8)),
  );
}

function parseOauthConfig(listener: string, brokerValues: ConfigValues): OauthConfig {
  const values = brokerValues.forMechanism(listener, 'OAUTHBEARER');
  const config = values.getAll(SASL_CONFIGS.oauth);
  values.require(
    SASL_CONFIGS.oauth.keysUrl,
    JWKS_URL.test(config.keysUrl),
    `sasl.oauthbearer.jwks.endpoint.url of the listener ${listener}: OAUTHBEARER requires the URL ` +
      'of the JWKS, as https://... or file://...',
  );
  // Without an expected issuer and audience, the broker would accept a JWT that the same identity provider
  // issued for another service.
  const verified = {
    issuer: config.expectedIssuer !== undefined,
    audience: config.expectedAudience.length > 0,
  };
  for (const claim of ['issuer', 'audience'] as const)
    values.require(
      SASL_CONFIGS.allowUnverified[claim],
      verified[claim] || values.get(SASL_CONFIGS.allowUnverified[claim]),
      `Listener ${listener} would accept a JWT with any ${claim}. Set sasl.oauthbearer.expected.${claim}, or opt out with sasl.oauthbearer.allow.unverified.${claim}=true.`,
    );
  return config;
}

const USER_PREFIX = 'user_';

function plainUsers(values: ConfigValues): ReadonlyMap<string, string> | undefined {
  const text = values.get(SASL_CONFIGS.jaasConfig);
  if (text === undefined) return undefined;
  let options: ReadonlyMap<string, string>;
  try {
    options = parseJaasOptions(text);
  } catch (error) {
    if (!(error instanceof JaasError)) throw error;
    values.require(
      SASL_CONFIGS.jaasConfig,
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
