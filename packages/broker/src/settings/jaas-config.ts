// Parses `sasl.jaas.config`:
//
//   org.apache.kafka.common.security.plain.PlainLoginModule required user_alice="secret" user_bob='other';
//
// Kafka reads this text with java.io.StreamTokenizer, so quoting, escapes and comments follow that class.
// test/oracle/security-configs compares both parsers.
//
// Invariants: an error never quotes the text, because it contains passwords.

/** The JAAS config is malformed. */
export class JaasError extends Error {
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
    // A single slash starts a line comment, too.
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
const CONTROL_FLAG = /^(?:required|requisite|sufficient|optional)$/i;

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
  const [module, flag] = [tokens.next().value, tokens.next().value];
  if (module?.text === undefined) fail('the class name of a login module', module);
  if (!CONTROL_FLAG.test(flag?.text ?? '')) fail('a control flag such as "required"', flag);
  const options = new Map<string, string>();
  for (let key = tokens.next().value; key?.source !== ';'; key = tokens.next().value) {
    const name = key?.text ?? fail('an option name or ";"', key);
    const [equals, value] = [tokens.next().value, tokens.next().value];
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
