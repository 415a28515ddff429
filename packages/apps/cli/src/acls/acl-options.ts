// The options that describe an ACL: resource (--topic, --group, --cluster, …), principal, host, operation and
// permission.

import { Option, type Command } from 'commander';
import { type Acl, ACL_OPERATIONS, type AclOperation, type AclResourceType } from '@moldau/client/admin';
import { usageFailure } from '../command/command-failure.ts';
import type { TableView } from '../output/output.ts';
import { collectList } from '../command/option-values.ts';
import { CLUSTER_NAME, parseOperation, parsePrincipal, toSentenceParts } from './sentence.ts';

/** The options that select a resource. */
export interface AclResourceOptions {
  readonly topic?: string;
  readonly group?: string;
  readonly transactionalId?: string;
  readonly cluster?: boolean;
  readonly delegationToken?: string;
  readonly resourceUser?: string;
}

export interface AclOptions extends AclResourceOptions {
  readonly prefixed?: boolean;
  readonly principal?: string;
  readonly host?: string;
  readonly operation?: readonly string[];
  readonly deny?: boolean;
}

export function addAclResourceOptions(command: Command): Command {
  return command
    .option('--topic <name>', 'a topic resource; * for all topics')
    .option('--group <name>', 'a group resource')
    .option('--transactional-id <id>', 'a transactional id resource')
    .option('--cluster', 'the cluster resource')
    .option('--delegation-token <id>', 'a delegation token resource')
    .option('--resource-user <name>', 'a user resource (the owner of delegation tokens)');
}

export function addAclOptions(command: Command): Command {
  return addAclResourceOptions(command)
    .option('--prefixed', 'treat the resource name as a prefix')
    .option('--principal <principal>', 'the principal, such as User:alice; User:* for all users')
    .option('--host <address>', "the client's IP address")
    .option('--operation <name>', `${ACL_OPERATIONS.join(', ')}; may be repeated`, collectList)
    .addOption(new Option('--deny', 'deny instead of allow'));
}

export interface AclResource {
  readonly resourceType: AclResourceType;
  readonly resourceName: string;
}

/**
 * Returns the resource that the options select, or undefined if there is none.
 * @throws CommandFailure if more than one resource is specified
 */
export function parseAclResource(options: AclResourceOptions): AclResource | undefined {
  const resources: AclResource[] = [];
  const add = (resourceType: AclResourceType, resourceName: string | undefined): void => {
    if (resourceName !== undefined) resources.push({ resourceType, resourceName });
  };
  add('topic', options.topic);
  add('group', options.group);
  add('transactional-id', options.transactionalId);
  add('cluster', options.cluster === true ? CLUSTER_NAME : undefined);
  add('delegation-token', options.delegationToken);
  add('user', options.resourceUser);
  if (resources.length > 1)
    throw usageFailure(
      'An ACL has one resource. Pass only one of --topic, --group, --transactional-id, --cluster, ' +
        '--delegation-token and --resource-user.',
    );
  return resources[0];
}

/**
 * Parses the values of --operation.
 * @throws CommandFailure if an operation is unknown
 */
export function parseOperations(options: AclOptions): readonly AclOperation[] {
  return (options.operation ?? []).map(parseOperation);
}

/** Creates a table in which each row reads as a sentence, such as "alice may read topic orders". */
export function createAclTable(acls: readonly Required<Acl>[], emptyText: string): TableView {
  return {
    columns: [{ head: 'principal', shrinkTo: 12 }, 'may', { head: 'resource', shrinkTo: 20 }, 'from'],
    rows: acls.map((acl) => {
      const { principal, may, resource, from } = toSentenceParts(acl);
      return [principal, may, resource, from];
    }),
    empty: emptyText,
  };
}

/** Converts the options to a filter for listing or deleting ACLs. */
export function toAclFilter(options: AclOptions): Partial<Required<Acl>> {
  const operations = parseOperations(options);
  if (operations.length > 1) throw usageFailure('This command accepts at most one --operation.');
  return {
    ...parseAclResource(options),
    ...(options.prefixed === true ? { pattern: 'prefixed' as const } : {}),
    ...(options.principal === undefined ? {} : { principal: parsePrincipal(options.principal) }),
    ...(options.host === undefined ? {} : { host: options.host }),
    ...(operations[0] === undefined ? {} : { operation: operations[0] }),
    ...(options.deny === true ? { permission: 'deny' as const } : {}),
  };
}
