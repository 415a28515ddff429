// `moldau acls add`: creates ACLs from a sentence such as "alice may read topic orders", or from options like
// those of kafka-acls.sh.

import type { Command } from 'commander';
import type { Acl } from '@moldau/client/admin';
import { usageFailure } from '../command/command-failure.ts';
import { clientCommand, commandAction } from '../command/client-command.ts';
import { collectResults } from '../command/batch-results.ts';
import { parsePrincipal, parseAclSentence } from './sentence.ts';
import {
  addAclOptions,
  parseOperations,
  parseAclResource,
  createAclTable,
  type AclOptions,
} from './acl-options.ts';

export function addAclsAdd(parent: Command): void {
  addAclOptions(clientCommand(parent, 'add [sentence...]'))
    .description('Add ACLs, written as a sentence or with options. They take effect immediately.')
    .addHelpText(
      'after',
      [
        '',
        'Examples:',
        '  moldau acls add alice may read topic orders',
        "  moldau acls add 'billing may read,write topic invoices-*'",
        '  moldau acls add billing may read group billing',
        '  moldau acls add everyone may not delete topic audit',
        '  moldau acls add --principal User:alice --topic orders- --prefixed --operation read,describe',
      ].join('\n'),
    )
    .action(
      commandAction<AclOptions>(async (context, options, words: string[]) => {
        const acls = words.length > 0 ? parseAclSentence(words) : aclsFromOptions(options);
        const { done, exitCode } = collectResults(
          context,
          await (await context.admin()).acls.create(acls, context.call),
          ({ operation }) => `operation ${operation}`,
        );
        const added = done.map(({ item }) => item as Required<Acl>);
        if (added.length > 0) await context.output.show({ data: added, tables: [createAclTable(added, '')] });
        return exitCode;
      }),
    );
}

/**
 * Builds one ACL per operation from the options.
 * @throws CommandFailure if an option is missing or invalid
 */
function aclsFromOptions(options: AclOptions): readonly Required<Acl>[] {
  const resource = parseAclResource(options);
  const operations = parseOperations(options);
  if (resource === undefined)
    throw usageFailure(
      'No resource was specified.',
      'Write a sentence, such as "moldau acls add alice may read topic orders", or pass --topic, ' +
        '--group, --transactional-id or --cluster.',
    );
  rejectTrailingWildcard(resource.resourceName, options);
  if (options.principal === undefined)
    throw usageFailure('No principal was specified. Pass --principal User:NAME.');
  if (operations.length === 0) throw usageFailure('No operation was specified. Pass --operation.');
  const { host = '*', prefixed, deny } = options;
  const principal = parsePrincipal(options.principal);
  return operations.map((operation) => ({
    ...resource,
    pattern: prefixed === true ? 'prefixed' : 'literal',
    principal,
    host,
    operation,
    permission: deny === true ? 'deny' : 'allow',
  }));
}

/**
 * Rejects a resource name such as `orders-*` in an option. A trailing `*` marks a prefix only in an ACL that
 * is written as a sentence. In an option it would be part of a literal name, as in Kafka, so the ACL would
 * not match the intended resources.
 */
function rejectTrailingWildcard(name: string, { prefixed }: AclOptions): void {
  if (name === '*' || !name.endsWith('*')) return;
  const prefix = name.slice(0, -1);
  throw usageFailure(
    `Options do not support wildcards: "${name}" would be a literal name.`,
    prefixed === true
      ? `To match names that start with "${prefix}", omit the *.`
      : `To match names that start with "${prefix}", pass ${prefix} with --prefixed.`,
  );
}
