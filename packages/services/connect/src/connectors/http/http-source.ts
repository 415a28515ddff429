// Source `http`, the collector: receives events, such as clicks, from anonymous web pages.
//
//     <script defer src="https://shop.example/collect"></script>
//
//     request ──> Collector ──────> EventStore ──────────────────> the topic
//                 origin            budget, limits, schema ──────> RejectedEvents

import { sleep } from '@moldau/primitives';
import type { Clock } from '@moldau/runtime';
import { integer, list, nonEmptyString, optional } from '../../config/config-def.ts';
import { defineSource } from '../../api/connector.ts';
import { defaultDeadLetterTopic, redriveTopic } from '../../runtime/dead-letter-topic.ts';
import { ByteBudget, measureStorage } from './byte-budget.ts';
import { Clients } from './clients.ts';
import { Collector } from './collector.ts';
import { Enrichment, FACT_NAMES } from './enrichment.ts';
import { EventStore } from './event-store.ts';
import { REASONS, Rejections } from './rejections.ts';
import { RejectedEvents } from './rejected-events.ts';

const ADDRESS_REASON =
  'all collectors share one port, 9070 by default. Remove this config. For another address, start the ' +
  'broker or the worker with --collector HOST:PORT';
/** Counting attempts instead of time gives a slow registry longer than one that is down. */
const SCHEMA_ATTEMPTS = 3;
const SCHEMA_RETRY_MS = 1000;

export const httpSource = defineSource({
  name: 'http',
  doc: 'serves a script for web pages, and receives the JSON events that they POST',
  configDef: {
    path: nonEmptyString('the URL path that serves the script and accepts events', { default: '/collect' }),
    'key.field': optional(nonEmptyString('the field to use as the record key')),
    'cors.origins': list(
      'the origins whose pages may send events, such as https://shop.example; * allows all',
      {
        default: ['*'],
      },
    ),
    enrich: list(
      `the record headers to add: ${FACT_NAMES.join(', ')}, or none. Each also fills the field of that name, ` +
        "if the topic's schema declares one",
      { default: ['userAgent', 'httpReferrer', 'isBot'] },
    ),
    'max.body.bytes': integer('maximum size of a request body, in bytes', {
      default: 65_536,
      min: 1,
      max: 8 * 1024 * 1024,
    }),
    'budget.bytes': optional(
      integer(
        'maximum size of the topic and its dead letters, of which one client gets at most 1/64 per day; by ' +
          'default, what the disk has room for, or in cluster mode 4 GiB, and 256 GiB with a bucket',
        { min: 2 ** 20 },
      ),
    ),
  },
  unsupported: {
    port: ADDRESS_REASON,
    host: ADDRESS_REASON,
    'max.rate': 'each client gets a part of "budget.bytes". Remove this config',
    'address.header': 'the collector reads X-Forwarded-For from the proxies in --collector-trusted-proxies',
  },
  collectorPath: ({ path }) => path,
  check: (config, raw) => [
    ...(raw.topic === undefined ? ['"topic" is required.'] : []),
    ...(/^\/[\w.~%/-]*$/.test(config.path)
      ? []
      : ['"path" must start with /, and have only letters, digits and - . _ ~ % /.']),
    ...config['cors.origins'].flatMap(checkOrigin),
    ...checkFactNames(config.enrich),
  ],
  async open({
    name,
    config,
    clock,
    logger,
    signal,
    collector: port,
    sendMany,
    topic,
    topicSchema,
    useKafka,
  }) {
    const { 'max.body.bytes': maxBodyBytes, 'key.field': keyField } = config;
    const rejections = new Rejections(defaultDeadLetterTopic(name), clock, logger);
    const clients = new Clients(port.trustedProxies, clock, logger);
    const enrichment = new Enrichment(config.enrich);
    const topics = [topic!, defaultDeadLetterTopic(name), redriveTopic(name)];
    const budget = new ByteBudget(clock, config['budget.bytes'], () =>
      useKafka((kafka) => measureStorage(kafka, topics)),
    );
    const store = new EventStore({
      keyField,
      maxEventBytes: maxBodyBytes,
      enrichment,
      budget,
      topicSchema,
      sendMany,
    });
    const rejected = await useKafka(
      async (kafka) =>
        new RejectedEvents({
          kafka,
          connector: name,
          topic: topic!,
          store,
          budget,
          enrichment,
          rejections,
          logger,
        }),
    );
    const collector = new Collector({
      origins: config['cors.origins'],
      maxBodyBytes,
      clock,
      clients,
      enrichment,
      store,
      rejections,
      keepRejected: (batch, client, events) => useKafka(() => rejected.keep(batch, client, events)),
    });
    const closeRejected = (): Promise<void> => useKafka(() => rejected.close());
    const served = await port
      .serve((request, response) => collector.handle(request, response))
      .catch(async (error: unknown) => {
        await closeRejected();
        throw error;
      });
    let isStarting = true;
    void preloadSchema(store, clock, signal).then(() => (isStarting = false));
    return {
      address: served.url,
      get isStarting() {
        return isStarting;
      },
      rejections: rejections.counts,
      get deadLetters() {
        return rejected.keptCount;
      },
      get lastError() {
        return budget.isFull ? REASONS.disk.advice : undefined;
      },
      get warning() {
        return (
          [rejections, clients, budget, rejected].flatMap(({ warning }) => warning ?? []).join(' ') ||
          undefined
        );
      },
      close: () => served.close().then(closeRejected),
    };
  },
});

/**
 * A collector refuses events until a lookup of its topic's schema has succeeded. The first lookup is the most
 * likely to fail, because the broker loads its registry for it. So it runs before the broker becomes ready.
 * Never rejects: if all attempts fail, the next event causes another one, which reports the problem.
 */
async function preloadSchema(store: EventStore, clock: Clock, signal: AbortSignal): Promise<void> {
  for (let attempt = 1; attempt <= SCHEMA_ATTEMPTS && !signal.aborted; attempt++) {
    try {
      return await store.refreshSchema();
    } catch {
      await sleep(clock, SCHEMA_RETRY_MS, signal);
    }
  }
}

/** An origin that no browser sends, such as one with a trailing slash, would refuse every click. */
function checkOrigin(origin: string): readonly string[] {
  const url = URL.parse(origin);
  const isExact = url !== null && origin === `${url.protocol}//${url.host}` && !origin.includes('*');
  if (isExact || origin === '*' || origin === 'null') return [];
  return [
    `"cors.origins" has "${origin}", which no browser sends. Use the form https://shop.example, in lower ` +
      'case and without a path, a wildcard or a default port.',
  ];
}

function checkFactNames(names: readonly string[]): readonly string[] {
  const unknown = names.find((name) => !FACT_NAMES.some((known) => known === name));
  if (unknown === undefined || names.join() === 'none') return [];
  return [`"enrich" has "${unknown}". Use some of ${FACT_NAMES.join(', ')}, or only none.`];
}
