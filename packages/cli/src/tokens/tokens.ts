// `moldau tokens`: manages delegation tokens, which let a client authenticate as a user for a limited time
// without that user's password.

import type { Command } from 'commander';
import type { Admin } from '@moldau/client/admin/admin.ts';
import type { DelegationToken } from '@moldau/client/admin/tokens/delegation-tokens.ts';
import { notFound } from '../command/command-failure.ts';
import { clientCommand, runs, type CommandContext } from '../command/client-command.ts';
import { timeText } from '../output/number-text.ts';
import { nameOfPrincipal, principalFrom } from '../rules/phrase.ts';
import { gatherList } from '../values/count.ts';
import { parseDuration } from '../values/duration.ts';

interface CreateOptions {
  readonly owner?: string;
  readonly renewer?: readonly string[];
  readonly lasts?: number;
}

export function addTokensCreate(parent: Command): void {
  clientCommand(parent, 'create')
    .description(
      'Make a delegation token. Who has its id and secret logs in as its owner by SCRAM (tokenauth=true), until it ends.',
    )
    .option('--owner <user>', 'for whom (default: who asks)')
    .option('--renewer <user>', 'who else may renew and end it; may be repeated', gatherList)
    .option('--lasts <duration>', 'how long at most, however often it is renewed', parseDuration)
    .action(
      runs<CreateOptions>(async (context, { owner, renewer, lasts }) => {
        const { tokens } = await context.admin();
        const token = await tokens.create({
          ...context.call,
          ...(owner === undefined ? {} : { owner: principalFrom(owner) }),
          ...(renewer === undefined ? {} : { renewers: renewer.map(principalFrom) }),
          ...(lasts === undefined ? {} : { maxLifetime: lasts }),
        });
        const secret = Buffer.from(token.hmac).toString('base64');
        await context.output.show({
          data: { ...shown(token), secret },
          tables: [
            {
              fields: [
                ['id, the user name', token.tokenId],
                ['secret, the password', secret],
                ['for', nameOfPrincipal(token.owner)],
                ['to be renewed until', timeText(token.expiresAt)],
                ['ends', timeText(token.maxAt)],
              ],
            },
          ],
        });
      }),
    );
}

export function addTokensList(parent: Command): void {
  clientCommand(parent, 'list').action(
    runs(async (context) => {
      const tokens = await (await context.admin()).tokens.list(context.call);
      await context.output.show({
        data: tokens.map(shown),
        tables: [
          {
            columns: ['token', { head: 'for', shrinkTo: 12 }, 'to be renewed until', 'ends'],
            rows: tokens.map(({ tokenId, owner, expiresAt, maxAt }) => [
              tokenId,
              nameOfPrincipal(owner),
              timeText(expiresAt),
              timeText(maxAt),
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
    .option('--for <duration>', 'from now on (default: as long as the brokers allow)', parseDuration)
    .action(
      runs<{ readonly for?: number }>(async (context, options, id: string) => {
        const { tokens } = await context.admin();
        const period = options.for === undefined ? {} : { for: options.for };
        const until = await tokens.renew(await secretOf(tokens, context, id), { ...context.call, ...period });
        await context.output.show({
          data: { id, until },
          tables: [`${id} is to be renewed until ${timeText(until)}`],
        });
      }),
    );
}

export function addTokensEnd(parent: Command): void {
  clientCommand(parent, 'end <id>')
    .description('End a delegation token now: nobody logs in with it any more.')
    .action(
      runs(async (context, _options, id: string) => {
        const { tokens } = await context.admin();
        await tokens.expire(await secretOf(tokens, context, id), context.call);
        await context.output.show({ data: { ended: id }, tables: [`${id} has ended`] });
      }),
    );
}

function shown(token: DelegationToken): Omit<DelegationToken, 'hmac'> {
  const { tokenId, owner, requester, renewers, issuedAt, expiresAt, maxAt } = token;
  return { tokenId, owner, requester, renewers, issuedAt, expiresAt, maxAt };
}

/** Looks up a token's HMAC, by which brokers identify it. @throws CommandFailure */
async function secretOf(tokens: Admin['tokens'], { call }: CommandContext, id: string): Promise<Uint8Array> {
  const token = (await tokens.list(call)).find(({ tokenId }) => tokenId === id);
  if (token === undefined)
    throw notFound(`There is no delegation token ${id}.`, '"moldau tokens list" shows those you may see.');
  return token.hmac;
}
