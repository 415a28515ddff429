// Masks the secrets of a connector. A Moldau worker does this itself, but Apache Kafka Connect returns every
// config as it was submitted. The page also uses this module, so it imports only types.
//
// Invariant: the console never puts a stored secret back into a config. If it did, a user could change the
// destination's URL and have the worker send the secret there.
import type { ConfigDefinition } from './connector-contract.ts';

type Config = Readonly<Record<string, string>>;

/** The same mask that a Moldau worker uses. */
const MASK = '********';

/** Plugins often declare a secret as a plain string, and converters' configs are not declared at all. */
const SECRET_NAME = /passw(?:or)?d|passphrase|secret|token|credential|jaas|user\.info|key$|keyfile|headers$/i;
const CONTAINS_CREDENTIALS = /:\/\/[^/]*@|(?:password|pwd|secret|token)=/i;
/** A config provider's reference says where a secret is, and reveals nothing. */
const REFERENCE = /^\$\{[^{}]+\}$/;
/** Values that cannot be secrets, although their names match, as in `drop.invalid.key=true`. */
const TRIVIAL = /^(?:|true|false)$/;

export function maskConfig(config: Config, definitions: readonly ConfigDefinition[]): Record<string, string> {
  const passwords = new Set(definitions.filter(({ type }) => type === 'PASSWORD').map(({ name }) => name));
  const isSecret = (name: string, value: string): boolean =>
    !REFERENCE.test(value) &&
    !TRIVIAL.test(value) &&
    (passwords.has(name) || SECRET_NAME.test(name) || CONTAINS_CREDENTIALS.test(value));
  return Object.fromEntries(
    Object.entries(config).map(([name, value]) => [name, isSecret(name, value) ? MASK : value]),
  );
}

/** Masks every literal occurrence of a masked config value in a text, such as a stack trace. */
export function maskText(text: string, config: Config, masked: Config): string {
  return Object.entries(config)
    .flatMap(([name, value]) => (masked[name] === value ? [] : value))
    .sort((a, b) => b.length - a.length)
    .reduce((result, secret) => result.replaceAll(secret, MASK), text);
}

/**
 * Returns the configs that are submitted as the mask although the worker would not recognize it. A worker
 * that returns the mask itself keeps the stored value. Any other worker would store the asterisks.
 */
export function findLostSecrets(submitted: Config, stored: Config): string[] {
  return Object.keys(submitted).filter((name) => submitted[name] === MASK && stored[name] !== MASK);
}
