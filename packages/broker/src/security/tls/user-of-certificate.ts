import { readSubject } from './distinguished-name.ts';
import { compilePrincipalMapping } from './principal-mapping.ts';

/**
 * Returns a function that maps a client certificate to a user name. That function throws if no rule matches.
 *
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
    return user;
  };
}
