// `moldau tokens`: manages delegation tokens, which let a client authenticate as a user for a limited time
// without that user's password.

import type { Admin } from '@moldau/client';
import type { DelegationToken } from '@moldau/client/admin';
import type { Command } from 'commander';
import { formatPrincipal, parsePrincipal } from '../acls/sentence.ts';
import { clientCommand, commandAction, type CommandContext } from '../command/client-command.ts';
import { notFound } from '../command/command-failure.ts';
import { collectList, parseDuration } from '../command/option-values.ts';
import { formatTimestamp } from '../output/format.ts';

interface CreateOptions {
  readonly owner?: string;
  readonly renewer?: readonly string[];
  readonly maxLifetime?: number;
}

export function addTokensCreate(parent: Command): void {
  clientCommand(parent, 'create')
    .description(
      'Create a delegation token. Until it expires, a client can use its id and secret to ' +
        'authenticate as the owner with SCRAM (tokenauth=true).',
    )
    .option('--owner <user>', "the token's owner (default: the authenticated user)")
    .option(
      '--renewer <user>',
      'another user that may renew and expire the token; may be repeated',
      collectList,
    )
    .option('--max-lifetime <duration>', 'maximum lifetime, regardless of renewals', parseDuration)
    .action(
      commandAction<CreateOptions>(async (context, { owner, renewer, maxLifetime }) => {
        const { tokens } = await context.admin();
        const token = await tokens.create({
          ...context.call,
          ...(owner === undefined ? {} : { owner: parsePrincipal(owner) }),
          ...(renewer === undefined ? {} : { renewers: renewer.map(parsePrincipal) }),
          ...(maxLifetime === undefined ? {} : { maxLifetime }),
        });
        const secret = Buffer.from(token.hmac).toString('base64');
        await context.output.show({
          data: { ...withoutHmac(token), secret },
          tables: [
            {
              fields: [
                ['id (user name)', token.tokenId],
                ['secret (password)', secret],
                ['owner', formatPrincipal(token.owner)],
                ['expires', formatTimestamp(token.expiresAt)],
                ['max lifetime until', formatTimestamp(token.maxAt)],
              ],
            },
          ],
        });
      }),
    );
}

export function addTokensList(parent: Command): void {
  clientCommand(parent, 'list').action(
    commandAction(async (context) => {
      const tokens = await (await context.admin()).tokens.list(context.call);
      await context.output.show({
        data: tokens.map(withoutHmac),
        tables: [
          {
            columns: ['token', { head: 'owner', shrinkTo: 12 }, 'expires', 'max lifetime until'],
            rows: tokens.map(({ tokenId, owner, expiresAt, maxAt }) => [
              tokenId,
              formatPrincipal(owner),
              formatTimestamp(expiresAt),
              formatTimestamp(maxAt),
            ]),
            empty: 'There are no delegation tokens that you may see.',
          },
        ],
      });
    }),
  );
}

export function addTokensRenew(parent: Command): void {
  clientCommand(parent, 'renew <id>')
    .option(
      '--for <duration>',
      'new validity period, starting now (default: the longest that the brokers allow)',
      parseDuration,
    )
    .action(
      commandAction<{ readonly for?: number }>(async (context, options, id: string) => {
        const { tokens } = await context.admin();
        const period = options.for === undefined ? {} : { for: options.for };
        const until = await tokens.renew(await findHmac(tokens, context, id), { ...context.call, ...period });
        await context.output.show({
          data: { id, until },
          tables: [`${id} now expires at ${formatTimestamp(until)}`],
        });
      }),
    );
}

export function addTokensExpire(parent: Command): void {
  clientCommand(parent, 'expire <id>')
    .description('Expire a delegation token immediately, so that it can no longer be used to authenticate.')
    .action(
      commandAction(async (context, _options, id: string) => {
        const { tokens } = await context.admin();
        await tokens.expire(await findHmac(tokens, context, id), context.call);
        await context.output.show({ data: { ended: id }, tables: [`${id} has expired`] });
      }),
    );
}

function withoutHmac(token: DelegationToken): Omit<DelegationToken, 'hmac'> {
  const { tokenId, owner, requester, renewers, issuedAt, expiresAt, maxAt } = token;
  return { tokenId, owner, requester, renewers, issuedAt, expiresAt, maxAt };
}

/**
 * Looks up a token's HMAC, which identifies the token in renew and expire requests.
 * @throws CommandFailure if the token does not exist or the user is not allowed to see it
 */
async function findHmac(tokens: Admin['tokens'], { call }: CommandContext, id: string): Promise<Uint8Array> {
  const token = (await tokens.list(call)).find(({ tokenId }) => tokenId === id);
  if (token === undefined)
    throw notFound(
      `There is no delegation token ${id}.`,
      '"moldau tokens list" lists the tokens that you may see.',
    );
  return token.hmac;
}
