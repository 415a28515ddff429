// Parses and formats ACLs as sentences:
//
//   PRINCIPAL may [not] OPERATIONS TYPE NAME [from HOST]
//
//   alice may read topic orders-*          User:alice, ALLOW, READ, topics with the prefix "orders-"
//   alice may read,write topic orders      two ACLs
//   everyone may not delete topic *        User:*, DENY, DELETE, every topic
//   bob may do anything with group b from 10.0.0.7
//   carol may alter cluster
//
// Invariant: the output of `formatAclSentence` parses back to the same ACL. The exception is a literal name
// that ends in *, which would be parsed as a prefix.

import { type Acl, ACL_OPERATIONS, type AclOperation, type AclResourceType } from '@moldau/client/admin';
import { usageFailure } from '../command/command-failure.ts';

const RESOURCE_TYPES: readonly AclResourceType[] = [
  'topic',
  'group',
  'transactional-id',
  'cluster',
  'delegation-token',
  'user',
];
export const CLUSTER_NAME = 'kafka-cluster';
const EVERYONE = 'everyone';
const EVERYONE_PRINCIPAL = 'User:*';
const ANYTHING = 'anything';
/** Words that make a sentence readable and are otherwise ignored. */
const FILLERS: ReadonlySet<string> = new Set(['do', 'with', 'the', 'to', 'on', 'and', 'of']);
const SYNTAX_HINT =
  'Syntax: PRINCIPAL may [not] OPERATIONS TYPE NAME [from HOST], such as: alice may read,write ' +
  'topic orders-*';

/**
 * Parses a sentence into one ACL per operation.
 * @throws CommandFailure
 */
export function parseAclSentence(words: readonly string[]): readonly Required<Acl>[] {
  const [principal, may, ...rest] = words.join(' ').split(/\s+/);
  if (principal === undefined || principal === '' || may?.toLowerCase() !== 'may')
    throw usageFailure(`"${words.join(' ')}" is not a valid ACL.`, SYNTAX_HINT);
  const denies = rest[0]?.toLowerCase() === 'not';
  const tokens = denies ? rest.slice(1) : rest;
  const at = tokens.findIndex((word) => parseResourceType(word) !== undefined);
  if (at < 0)
    throw usageFailure(
      `The ACL has no resource type. Valid types: ${RESOURCE_TYPES.join(', ')}.`,
      SYNTAX_HINT,
    );
  const resourceType = parseResourceType(tokens[at] as string) as AclResourceType;
  const operations = tokens
    .slice(0, at)
    .filter((word) => !FILLERS.has(word.toLowerCase()))
    .flatMap((word) => word.split(','))
    .filter((word) => word !== '')
    .map(parseOperation);
  if (operations.length === 0) throw usageFailure('The ACL has no operation.', SYNTAX_HINT);
  const { name, host } = parseNameAndHost(tokens.slice(at + 1), resourceType);
  return operations.map((operation) => ({
    resourceType,
    ...name,
    principal: parsePrincipal(principal),
    host,
    operation,
    permission: denies ? 'deny' : 'allow',
  }));
}

function parseNameAndHost(
  words: readonly string[],
  resourceType: AclResourceType,
): { readonly name: Pick<Required<Acl>, 'resourceName' | 'pattern'>; readonly host: string } {
  const from = words.findIndex((word, i) => word === 'from' && i >= (resourceType === 'cluster' ? 0 : 1));
  const names = from < 0 ? words : words.slice(0, from);
  const hosts = from < 0 ? [] : words.slice(from + 1);
  if (hosts.length > 1 || (from >= 0 && hosts.length === 0))
    throw usageFailure('"from" must be followed by exactly one address.', SYNTAX_HINT);
  const host = hosts[0] === undefined || hosts[0] === 'anywhere' ? '*' : hosts[0];
  if (resourceType === 'cluster') {
    if (names.length > 0 && names[0] !== CLUSTER_NAME)
      throw usageFailure('The cluster resource takes no name.', SYNTAX_HINT);
    return { name: { resourceName: CLUSTER_NAME, pattern: 'literal' }, host };
  }
  const [name] = names;
  if (name === undefined || names.length > 1)
    throw usageFailure(`Expected one ${resourceType} name, a prefix (orders-*) or *.`, SYNTAX_HINT);
  const isPrefix = name !== '*' && name.endsWith('*');
  return {
    name: {
      resourceName: isPrefix ? name.slice(0, -1) : name,
      pattern: isPrefix ? 'prefixed' : 'literal',
    },
    host,
  };
}

function parseResourceType(word: string): AclResourceType | undefined {
  const normalized = word.toLowerCase();
  return RESOURCE_TYPES.find((kind) => kind === normalized || `${kind}s` === normalized);
}

/**
 * Parses an operation name. `anything` means ALL.
 * @throws CommandFailure if the operation is unknown
 */
export function parseOperation(text: string): AclOperation {
  const normalized = text.toLowerCase().replaceAll('_', '-');
  if (normalized === ANYTHING) return 'all';
  const operation = ACL_OPERATIONS.find(
    (each) => each === normalized || each.replaceAll('-', '') === normalized,
  );
  if (operation === undefined)
    throw usageFailure(`There is no operation ${text}.`, `Valid operations: ${ACL_OPERATIONS.join(', ')}.`);
  return operation;
}

/** Adds the `User:` type to a bare name, and maps `everyone` to `User:*`. */
export function parsePrincipal(text: string): string {
  if (text === EVERYONE) return EVERYONE_PRINCIPAL;
  return text.includes(':') ? text : `User:${text}`;
}

/** Returns the shortest name that parsePrincipal() maps back to this principal. */
export function formatPrincipal(principal: string): string {
  if (principal === EVERYONE_PRINCIPAL) return EVERYONE;
  const name = principal.replace(/^User:/, '');
  return name.includes(':') || name === EVERYONE ? principal : name;
}

/** Returns the parts of the sentence that describes the ACL. */
export function toSentenceParts(acl: Required<Acl>): {
  readonly principal: string;
  readonly may: string;
  readonly resource: string;
  readonly from: string;
} {
  const not = acl.permission === 'deny' ? 'not ' : '';
  const operation = acl.operation === 'all' ? `do ${ANYTHING} with` : acl.operation;
  const name = acl.resourceType === 'cluster' ? '' : ` ${acl.resourceName}`;
  return {
    principal: formatPrincipal(acl.principal),
    may: `${not}${operation}`,
    resource: `${acl.resourceType}${name}${acl.pattern === 'prefixed' ? '*' : ''}`,
    from: acl.host === '*' ? 'anywhere' : acl.host,
  };
}

export function formatAclSentence(acl: Required<Acl>): string {
  const { principal, may, resource, from } = toSentenceParts(acl);
  return `${principal} may ${may} ${resource}${acl.host === '*' ? '' : ` from ${from}`}`;
}
