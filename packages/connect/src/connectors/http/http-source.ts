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
  doc: 'receives JSON events that web pages send with navigator.sendBeacon or POST',
  settings: {
    port: whole('the port to listen on; 0 picks a free port', { max: 65_535 }),
    host: text('the address to listen on', { default: '127.0.0.1' }),
    path: text('the URL path that accepts events', { default: '/collect' }),
    'key.field': optional(text('the field to use as the record key')),
    'cors.origins': list('the allowed CORS origins, such as https://shop.example; * allows all', { default: ['*'] }),
    'max.body.bytes': whole('maximum size of a request body, in bytes', { default: 65_536, min: 1 }),
    'max.requests': whole('maximum number of concurrent requests; one client address may use a tenth of them', {
      default: 1000,
      min: 1,
    }),
    'max.connections': whole('maximum number of open connections; at the limit, the oldest idle one is closed for a new one', {
      default: 4000,
      min: 1,
    }),
    'max.rate': whole('maximum number of requests per second from one client address', { default: 100, min: 1 }),
    'address.header': optional(
      text('the header in which a reverse proxy reports the client address; its last entry is used'),
    ),
  },
  check: ({ path }) => (path.startsWith('/') ? [] : ['"path" must start with /.']),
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
        `Cannot listen on ${settings.host}:${settings.port}: ${messageOf(error)}. Choose another ` + '"port" or "host".',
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
