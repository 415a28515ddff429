// Source `http`: collects events, such as clicks, that web pages send.

import { once } from 'node:events';
import type { AddressInfo } from 'node:net';
import { ConnectorFailure, defineSource } from '../../connector.ts';
import { getField } from '../../data/schema.ts';
import { list, optional, text, whole } from '../../settings/setting.ts';
import { messageOf } from '../../sink/patience.ts';
import { createCollector } from './collector.ts';

export const httpSource = defineSource({
  name: 'http',
  doc: 'takes what pages send with navigator.sendBeacon or POST, as JSON',
  settings: {
    port: whole('where it listens; 0: a free one', { max: 65_535 }),
    host: text('on which address', { default: '127.0.0.1' }),
    path: text('of the URL', { default: '/collect' }),
    'key.field': optional(text('the field that is the key of a record')),
    'cors.origins': list('pages that may send, such as https://shop.example; *: all', { default: ['*'] }),
    'max.body.bytes': whole('bytes that one request may have', { default: 65_536, min: 1 }),
    'max.requests': whole('requests that are worked on at the same time, a tenth of them of one address', {
      default: 1000,
      min: 1,
    }),
    'max.connections': whole('open connections; at the limit, the oldest idle one is closed for a new one', {
      default: 4000,
      min: 1,
    }),
    'max.rate': whole('requests that one address may send in a second', { default: 100, min: 1 }),
    'address.header': optional(
      text('the header in which a proxy in front tells the address; of several in it the last counts'),
    ),
  },
  check: ({ path }) => (path.startsWith('/') ? [] : ['"path" has to begin with /.']),
  async open({ settings, clock, send }) {
    const field = settings['key.field'];
    const server = createCollector({
      path: settings.path,
      origins: settings['cors.origins'],
      maxConnections: settings['max.connections'],
      maxBodyBytes: settings['max.body.bytes'],
      maxRequests: settings['max.requests'],
      maxRate: settings['max.rate'],
      addressHeader: settings['address.header'],
      clock,
      store: async (values) => {
        await Promise.all(
          values.map((value) => send({ key: field === undefined ? null : getField(value, field), value })),
        );
      },
    });
    server.listen(settings.port, settings.host);
    await once(server, 'listening').catch((error: unknown) => {
      throw new ConnectorFailure(
        `It cannot listen on ${settings.host}:${settings.port}: ${messageOf(error)}. Choose another "port" or "host".`,
      );
    });
    const { port } = server.address() as AddressInfo;
    return {
      address: `http://${settings.host}:${port}${settings.path}`,
      async close() {
        server.close();
        server.closeIdleConnections();
        const timer = clock.setTimer(2000, () => server.closeAllConnections());
        await once(server, 'close');
        timer.cancel();
      },
    };
  },
});
