// The applications that run as connectors. Each process is a Connect worker, without its REST listener.
import { type ConnectorDefinition, defineSink, defineSource, type SourceContext } from '@moldau/connect';
import {
  configRecord,
  ConnectWorker,
  targetRecord,
  workerAccess,
} from '@moldau/connect/test-support/internals';
import { SECOND } from '../world.ts';
import type { Application } from './deployment.ts';
import { type RoleContext, TOPIC, toDelivery, toRecord } from './roles.ts';

export const SINK_BUG = 'a bug of the sink';
const BYTES = 'org.apache.kafka.connect.converters.ByteArrayConverter';

export function sink(context: RoleContext): Promise<Application> {
  const plugin = defineSink({
    name: 'sink',
    doc: 'passes records to the handler',
    configDef: {},
    open: () => ({
      async write(records, { signal }) {
        if (context.plan.hasSinkBug && context.process.runtime.random.chance(0.05)) {
          void Promise.reject(new Error(SINK_BUG));
          await context.process.sleep(SECOND);
          if (!signal.aborted) throw new Error('the task runs on after an unhandled rejection');
        }
        for (const record of records) {
          signal.throwIfAborted();
          await context.handle(toDelivery(record));
        }
      },
    }),
  });
  return startWorker(context, plugin, { topics: TOPIC, 'key.converter': BYTES, 'value.converter': BYTES });
}

export async function source(context: RoleContext): Promise<Application> {
  let opened = Promise.withResolvers<SourceContext<{}>>();
  const plugin = defineSource({
    name: 'source',
    doc: 'produces the records that the simulation chooses',
    configDef: {},
    async open(task) {
      opened.resolve(task);
      return { close: async () => void (opened = Promise.withResolvers()) };
    },
  });
  return {
    ...(await startWorker(context, plugin, { topic: TOPIC })),
    send: (entries) =>
      entries.map(async (entry) => (await opened.promise).send({ topic: entry.topic, ...toRecord(entry) })),
  };
}

/** Starts a worker, and creates the connector unless it exists. */
async function startWorker(
  { process, credentials }: RoleContext,
  plugin: ConnectorDefinition,
  config: Record<string, string>,
): Promise<Application> {
  const { name } = plugin;
  const kafka = process.connect(credentials);
  const worker = await ConnectWorker.open({
    kafka,
    worker: `${process.host}:8083`,
    group: `${name}-workers`,
    topics: { configs: `${name}-configs`, offsets: `${name}-offsets`, states: `${name}-status` },
    sessionTimeout: 10 * SECOND,
    plugins: [plugin],
    converters: {},
    access: workerAccess({}, {}, []),
    logger: kafka.cluster.logger,
    setLogLevel: () => {},
  });
  if (worker.connectors.get(name) === undefined)
    await worker.writeConfigs(configRecord(name, { 'connector.class': name, ...config }));
  return {
    ended: worker.ended,
    status() {
      const { state = 'UNASSIGNED', trace, worker_id: owner } = worker.taskState(name, 0) ?? {};
      // Every worker shows the task's status, but only its owner is to blame for a stall or its password.
      const isOwn = (state === 'FAILED' && !trace?.includes('SASL')) || owner === worker.options.worker;
      return { state: state === 'FAILED' ? 'failed' : state, reason: isOwn ? (trace ?? '') : '' };
    },
    setPaused: (paused) => worker.writeConfigs(targetRecord(name, paused ? 'PAUSED' : 'STARTED')),
    async close() {
      await worker.close();
      await kafka.close();
    },
  };
}
