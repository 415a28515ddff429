// `moldau brokers describe`: shows a broker's API versions, the version that this CLI would use for each, and
// the cluster's features.

import type { Command } from 'commander';
import { APIS } from '@moldau/protocol';
import {
  apiVersionsRequest,
  apiVersionsResponse,
  newApiVersionsRequest,
} from '@moldau/protocol/messages/api-versions';
import { clientCommand, commandAction } from '../command/client-command.ts';
import { parseNumberList } from '../command/option-values.ts';
import { expectBrokers } from './expect-brokers.ts';

export function addBrokersDescribe(parent: Command): void {
  clientCommand(parent, 'describe [id]')
    .description('Show the APIs and versions of a broker (default: any), and the features of the cluster.')
    .action(
      commandAction(async (context, _options, id: string | undefined) => {
        const cluster = await context.cluster();
        const target = id === undefined ? 'any' : parseNumberList(id)[0]!;
        if (target !== 'any') await expectBrokers(context, [target]);
        const request = newApiVersionsRequest({ clientSoftwareName: 'moldau', clientSoftwareVersion: '0' });
        const codecs = { request: apiVersionsRequest, response: apiVersionsResponse };
        const { message, broker } = await cluster.request(target, codecs, request, context.call);
        const admin = await context.admin();
        const features = await admin.cluster.features(context.call);
        const apis = message.apiKeys
          .map(({ apiKey, minVersion, maxVersion }) => {
            const known = APIS.get(apiKey);
            const used = known === undefined ? -1 : Math.min(maxVersion, known.highestVersion);
            return {
              apiKey,
              name: known?.name ?? `API ${apiKey}`,
              minVersion,
              maxVersion,
              used: used >= minVersion ? used : null,
            };
          })
          .sort((a, b) => a.apiKey - b.apiKey);
        await context.output.show({
          data: { broker, features, apis },
          tables: [
            {
              fields: [
                ['broker', broker < 0 ? 'any' : broker],
                ...features.map(({ name, level }) => [name, level] as const),
              ],
            },
            {
              columns: ['key', 'api', 'from', 'to', { head: 'used', align: 'right' }],
              rows: apis.map(({ apiKey, name, minVersion, maxVersion, used }) => [
                apiKey,
                name,
                minVersion,
                maxVersion,
                used,
              ]),
            },
          ],
        });
      }),
    );
}
