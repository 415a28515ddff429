// Implements `ssl.principal.mapping.rules` (KIP-371), which maps a certificate's subject to a principal name.
// The first rule whose pattern matches the whole subject applies.
//
//   RULE:^CN=(.*?),OU=Shop.*$/$1/L,DEFAULT        CN=Al,OU=Shop,O=Example -> al; other subjects are unchanged
//
// Invariant: a rule gives the same name as in Kafka, or it is rejected at startup. The tests in
// test/compatibility/oracle/security-configs compare this implementation with Kafka's.
import { BUILT_IN_CONNECT } from '@moldau/protocol';
import { readSubject } from './distinguished-name.ts';
import { type JavaPattern, translateJavaPattern } from './java-pattern.ts';

/** Returns the principal name for a subject in RFC 2253 form, or undefined if no rule matches. */
export type PrincipalMapping = (subject: string) => string | undefined;

// Kafka ignores any text between the case flag (L or U) and the next comma. We reject such text.
const RULE = /\s*(?:(DEFAULT)|RULE:((?:\\.|[^\\/])*)\/((?:\\.|[^\\/])*)\/([LU]?))?\s*(?:,\s*|$)/y;

/** @throws SyntaxError if a rule is invalid */
export function compilePrincipalMapping(text: string): PrincipalMapping {
  const rules: PrincipalMapping[] = [];
  for (let position = 0; position < text.length; position = RULE.lastIndex) {
    RULE.lastIndex = position;
    const match = RULE.exec(text);
    if (match === null)
      throw invalid(text.slice(position), 'expected DEFAULT or RULE:pattern/replacement/[LU]');
    const [rule, defaultKeyword, pattern, replacement = '', letterCase = ''] = match;
    try {
      if (defaultKeyword !== undefined) rules.push((subject) => subject);
      else if (pattern !== undefined) rules.push(compileRule(pattern, replacement, letterCase));
    } catch (error) {
      throw invalid(rule, (error as Error).message);
    }
  }
  return (subject) =>
    rules
      .values()
      .map((rule) => rule(subject))
      .find((name) => name !== undefined);
}

const invalid = (rule: string, reason: string): SyntaxError =>
  new SyntaxError(`Invalid rule \`${rule.trim()}\` in ssl.principal.mapping.rules: ${reason}.`);

function compileRule(pattern: string, replacement: string, letterCase: string): PrincipalMapping {
  const translated = translateJavaPattern(pattern);
  const fullMatchRegex = new RegExp(`^(?:${translated.source})$`, 'u');
  const globalRegex = new RegExp(translated.source, 'gu');
  const template = translateReplacement(replacement, translated);
  return (subject) => {
    if (!fullMatchRegex.test(subject)) return undefined;
    // Kafka matches the pattern against the whole subject, but then calls replaceAll. An unanchored pattern
    // can therefore match, and be replaced, more than once. We reproduce that behaviour.
    const name = subject.replaceAll(globalRegex, template);
    if (letterCase === 'L') return name.toLowerCase();
    return letterCase === 'U' ? name.toUpperCase() : name;
  };
}

/** Translates a replacement for Java's Matcher into one for String.replaceAll. */
function translateReplacement(replacement: string, { groupCount, groupNumbers }: JavaPattern): string {
  const reference = (group: number): string => (group === 0 ? '$&' : `$<g${group}>`);
  let missingGroups = 0;
  return replacement.replaceAll(
    /\\(.)|\$(\d+)|\$\{(\w+)\}|\$/g,
    (token, escaped?: string, digits?: string, name?: string) => {
      if (escaped !== undefined) return escaped === '$' ? '$$' : escaped;
      const named = groupNumbers.get(name ?? '');
      if (named !== undefined) return reference(named);
      // Java takes the longest prefix of the digits that is an existing group number.
      for (let length = digits?.length ?? 0; length > 0; length--) {
        const group = Number(digits?.slice(0, length));
        if (group <= groupCount) return reference(group) + digits?.slice(length);
      }
      // Kafka treats the first reference to a nonexistent group as literal text, provided that the pattern
      // has at least one group. Any other reference to a nonexistent group is an error.
      if (digits !== undefined && groupCount > 0 && ++missingGroups === 1) return `$$${digits}`;
      throw new SyntaxError(`"${token}" in the replacement does not refer to a group`);
    },
  );
}

/**
 * Returns a function that maps a client certificate to a user name. That function throws if the certificate
 * is malformed, no rule matches, or the mapped name is empty.
 * @throws SyntaxError if the rules are invalid
 */
export function createCertificateMapper(rules: string): (certificate: Uint8Array) => string {
  const mapping = compilePrincipalMapping(rules);
  return (certificate) => {
    const name = readSubject(certificate);
    const user = mapping(name);
    if (user === undefined) throw new RangeError(`No rule of ssl.principal.mapping.rules applies to ${name}`);
    // The empty name is reserved for brokers (BROKER_PRINCIPAL).
    if (user === '') throw new RangeError('The mapped principal name is empty');
    if (user === BUILT_IN_CONNECT.user) throw new RangeError(`The principal name ${user} is reserved`);
    return user;
  };
}
