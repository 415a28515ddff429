// A program for task-scope.test.ts. It runs connectors with unhandled errors on a worker and standalone, and
// prints their states. It then causes an unhandled rejection of its own.

import { connect as connectSocket } from 'node:net';
import { setImmediate } from 'node:timers/promises';
import { defineSink, defineSource, startConnectors, type SourceContext } from '../src/index.ts';
import { configRecord } from '../src/worker/config-store.ts';
import { SECOND, SimulatedConnect } from './simulated-connect.ts';

let closed = 0;
const socketsClosed: Promise<void>[] = [];
const close = async (): Promise<void> => void closed++;
const bugs: Record<string, (context: SourceContext<Record<string, never>>) => unknown> = {
  send: ({ send }) => send({ topic: 'not a topic', value: 1 }),
  timer: ({ clock }) => clock.setTimer(SECOND, () => JSON.parse('{')),
  socket: () => socketsClosed.push(new Promise((resolve) => connectSocket('/missing').on('close', resolve))),
  healthy: ({ send }) => send({ value: 1 }),
};
const plugins = [
  defineSource({
    name: 'source',
    doc: '',
    configDef: {},
    open: async (context) => (void bugs[context.name]!(context), { close }),
  }),
  defineSink({
    name: 'sink',
    doc: '',
    configDef: {},
    open: () => ({ write: async () => void Promise.reject(new Error('a bug of the sink')), close }),
  }),
];
const connectors = {
  ...Object.fromEntries(
    Object.keys(bugs).map((name) => [name, { 'connector.class': 'source', topic: 'clicks' }]),
  ),
  sink: { 'connector.class': 'sink', topics: 'clicks' },
};

await SimulatedConnect.run(async (simulation) => {
  await simulation.createTopic('clicks');
  const worker = await simulation.startWorker(plugins);
  for (const [name, config] of Object.entries(connectors))
    await worker.writeConfigs(configRecord(name, config));
  const running = await startConnectors({
    kafka: simulation.connect('standalone'),
    plugins,
    connectors: { ...connectors, sink: { ...connectors.sink, 'group.id': 'standalone' } },
  });
  running.stopped.catch(() => {});
  await simulation.sleep(10 * SECOND);
  await Promise.all(socketsClosed);
  await simulation.sleep(SECOND);
  const summarize = (statuses: typeof running.status.connectors): object =>
    Object.fromEntries(statuses.map(({ name, state, reason }) => [name, reason?.split(':')[0] ?? state]));
  const result = {
    worker: summarize(worker.assignedTasks.map(({ status }) => status!)),
    standalone: summarize(running.status.connectors),
    closed,
  };
  process.stdout.write(JSON.stringify(result));
});
void Promise.reject(new Error('a bug of the application'));
await setImmediate();
