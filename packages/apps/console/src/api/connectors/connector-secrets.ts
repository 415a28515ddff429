// Masks the secrets of a connector. A Moldau worker does this itself, but Apache Kafka Connect returns every
// config as it was submitted. The page also uses this module, so it imports nothing of Node.js.
//
// Invariant: the console never puts a stored secret back into a config. If it did, a user could change the
// destination's URL and have the worker send the secret there.
import { hasUrlSecret, listUrlSecrets } from '@moldau/primitives/url-secrets';
import type { ConfigDefinition } from './connector-contract.ts';

type Config = Readonly<Record<string, string>>;

/** The same mask that a Moldau worker uses. */
const MASK = '********';

/** Plugins often declare a secret as a plain string, and converters' configs are not declared at all. */
const SECRET_NAME = /passw(?:or)?d|passphrase|secret|token|credential|jaas|user\.info|key$|keyfile|headers$/i;
/** A config provider's reference says where a secret is, and reveals nothing. */
const REFERENCE = /^\$\{[^{}]+\}$/;
/** Values that cannot be secrets, although their names match, as in `drop.invalid.key=true`. */
const TRIVIAL = /^(?:|true|false)$/;
/** Configs that say where a secret comes from, or which field is a record's key. */
const DESCRIPTIVE_NAME =
  /\.(?:source|provider|class|type|mode|token\.(?:endpoint\.)?url|(?:event|partition|primary)\.key)$/;
const URL_PASSWORD = /(?<=:\/\/[^/:]{0,256}:)[^/]+(?=@)|(?<=password=)[^&;\s]+/gi;
/** Masking such a secret within other words would make the text unreadable, and would reveal the secret. */
const SHORT_WORD = /^[A-Za-z\d]{1,8}$/;

export function maskConfig(config: Config, definitions: readonly ConfigDefinition[]): Record<string, string> {
  const passwords = new Set(definitions.filter(({ type }) => type === 'PASSWORD').map(({ name }) => name));
  const isSecret = (name: string, value: string): boolean =>
    !REFERENCE.test(value) &&
    !TRIVIAL.test(value) &&
    (passwords.has(name) || SECRET_NAME.test(name) || hasUrlSecret(name, value));
  return Object.fromEntries(
    Object.entries(config).map(([name, value]) => [name, isSecret(name, value) ? MASK : value]),
  );
}

/** Masks the secrets of a config in a text, such as a stack trace. */
export function maskText(text: string, config: Config, definitions: readonly ConfigDefinition[]): string {
  const masked = maskConfig(config, definitions);
  const isDescription = (name: string, value: string): boolean =>
    DESCRIPTIVE_NAME.test(name) &&
    !/:\/\/[^/]*@|=/.test(value) &&
    !definitions.some((each) => each.name === name && each.type === 'PASSWORD');
  return Object.entries(config)
    .filter(([name, value]) => masked[name] !== value && !isDescription(name, value))
    .flatMap(([name, value]) => [value, ...(value.match(URL_PASSWORD) ?? []), ...listUrlSecrets(name, value)])
    .sort((a, b) => b.length - a.length)
    .reduce((result, secret) => result.replaceAll(toPattern(secret), MASK), text);
}

/** A word can also start after an escape sequence, such as `%3D` or `\n`. */
function toPattern(secret: string): string | RegExp {
  if (!SHORT_WORD.test(secret)) return secret;
  return new RegExp(String.raw`(?<=^|[^A-Za-z\d]|%\w\w|\\\w|\\u\w{4})${secret}(?![A-Za-z\d])`, 'g');
}

/**
 * Returns the configs that are submitted as the mask although the worker would not recognize it. A worker
 * that returns the mask itself keeps the stored value. Any other worker would store the asterisks.
 */
export function findLostSecrets(submitted: Config, stored: Config): string[] {
  return Object.keys(submitted).filter((name) => submitted[name] === MASK && stored[name] !== MASK);
}
