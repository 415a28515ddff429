// Source `http`: collects events, such as clicks, that web pages send.

import { once } from 'node:events';
import type { AddressInfo } from 'node:net';
import { ConnectorFailure, defineSource } from '../../connector.ts';
import { getField } from '../../data/schema.ts';
import { list, optional, nonEmptyString, integer } from '../../settings/setting.ts';
import { errorMessage } from '../../sink/patience.ts';
import { createCollector } from './collector.ts';

export const httpSource = defineSource({
  name: 'http',
  doc: 'receives JSON events that web pages send with navigator.sendBeacon or POST',
  config: {
    port: integer('the port to listen on; 0 picks a free port', { max: 65_535 }),
    host: nonEmptyString('the address to listen on', { default: '127.0.0.1' }),
    path: nonEmptyString('the URL path that accepts events', { default: '/collect' }),
    'key.field': optional(nonEmptyString('the field to use as the record key')),
    'cors.origins': list('the allowed CORS origins, such as https://shop.example; * allows all', { default: ['*'] }),
    'max.body.bytes': integer('maximum size of a request body, in bytes', { default: 65_536, min: 1 }),
    'max.requests': integer('maximum number of concurrent requests; one client address may use a tenth of them', {
      default: 1000,
      min: 1,
    }),
    'max.connections': integer('maximum number of open connections; at the limit, the oldest idle one is closed for a new one', {
      default: 4000,
      min: 1,
    }),
    'max.rate': integer('maximum number of requests per second from one client address', { default: 100, min: 1 }),
    'address.header': optional(
      nonEmptyString('the header in which a reverse proxy reports the client address; its last entry is used'),
    ),
  },
  check: ({ path }) => (path.startsWith('/') ? [] : ['"path" must start with /.']),
  async open({ config, clock, send }) {
    const field = config['key.field'];
    const server = createCollector({
      path: config.path,
      origins: config['cors.origins'],
      maxConnections: config['max.connections'],
      maxBodyBytes: config['max.body.bytes'],
      maxRequests: config['max.requests'],
      maxRate: config['max.rate'],
      addressHeader: config['address.header'],
      clock,
      store: async (values) => {
        await Promise.all(
          values.map((value) => send({ key: field === undefined ? null : getField(value, field), value })),
        );
      },
    });
    server.listen(config.port, config.host);
    await once(server, 'listening').catch((error: unknown) => {
      throw new ConnectorFailure(
        `Cannot listen on ${config.host}:${config.port}: ${errorMessage(error)}. Choose another ` + '"port" or "host".',
      );
    });
    const { port } = server.address() as AddressInfo;
    return {
      address: `http://${config.host}:${port}${config.path}`,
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
