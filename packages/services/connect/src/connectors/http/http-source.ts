// Source `http`: collects events, such as clicks, that web pages send.
//
// Its HTTP server turns the JSON body of a POST into records. The body is one JSON object, or an array of
// objects. The clients are anonymous.
//
//     navigator.sendBeacon('/collect', JSON.stringify({ page: '/books' }))
//
//     204   the records are stored
//     400   the body is not JSON, or not a valid record
//     413   the request is too large
//     429   this client address sent too many requests
//     503   not all records were stored; the client should retry
//
// Invariants:
// - The status is 204 only if every record of the request is stored.
// - Memory is bounded by `maxBodyBytes` times `maxRequests`.
// - At the limits, idle connections and slow uploads are closed in favour of new ones.

import { getField } from '@moldau/schemas/data/schema';
import { integer, list, nonEmptyString, optional } from '../../config/config-def.ts';
import { defineSource } from '../../api/connector.ts';
import { createCollector } from './collector.ts';

const ADDRESS_REASON =
  'all collectors share port 9070. Remove this config. For another address, start the broker or the worker ' +
  'with --collector HOST:PORT';

export const httpSource = defineSource({
  name: 'http',
  doc: 'receives JSON events that web pages send with navigator.sendBeacon or POST',
  configDef: {
    path: nonEmptyString('the URL path that accepts events', { default: '/collect' }),
    'key.field': optional(nonEmptyString('the field to use as the record key')),
    'cors.origins': list('the allowed CORS origins, such as https://shop.example; * allows all', {
      default: ['*'],
    }),
    'max.body.bytes': integer('maximum size of a request body, in bytes', { default: 65_536, min: 1 }),
    'max.requests': integer(
      'maximum number of concurrent requests; one client address may use a tenth of them',
      {
        default: 1000,
        min: 1,
      },
    ),
    'max.rate': integer('maximum number of requests per second from one client address', {
      default: 100,
      min: 1,
    }),
    'address.header': optional(
      nonEmptyString(
        'the header in which a reverse proxy reports the client address; its last entry is used',
      ),
    ),
  },
  unsupported: { port: ADDRESS_REASON, host: ADDRESS_REASON },
  collectorPath: ({ path }) => path,
  check: ({ path }) => (path.startsWith('/') ? [] : ['"path" must start with /.']),
  async open({ config, clock, collector, sendMany }) {
    const field = config['key.field'];
    const handle = createCollector({
      path: config.path,
      origins: config['cors.origins'],
      maxBodyBytes: config['max.body.bytes'],
      maxRequests: config['max.requests'],
      maxRate: config['max.rate'],
      addressHeader: config['address.header'],
      clock,
      store: (values) =>
        sendMany(
          values.map((value) => ({ key: field === undefined ? null : getField(value, field), value })),
        ),
    });
    const served = await collector.serve(handle);
    return { address: served.url, close: () => served.close() };
  },
});
