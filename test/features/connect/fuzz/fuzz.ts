// Sends fuzzed records into every sink of one worker with a 416 MB heap. See ../README.md.
import { mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { connect, type Kafka } from '@moldau/client';
import { startTestRegistry } from '@moldau/connect/test-support';
import { freePort, ProgramProcess, waitUntil } from '@moldau/runtime/test-support';
import { CLI } from '../../../harness/serve-command.ts';
import { startBrokerUnderTest } from '../../../harness/broker-under-test.ts';
import type { ServiceName } from '../../../harness/killable-service.ts';
import { runCommand } from '../../../harness/run-command.ts';
import { print, type Suite } from '../../../harness/suite.ts';
import { converterConfig, type Input, ORDINARY_KEY, RecordGenerator } from './records.ts';
import { type OpenDestination, SINKS } from './sinks.ts';

const RECORDS_PER_ROUND = 100;
/**
 * Every round has new schemas. With the default of 1,000, the converters' caches would grow during the whole
 * run, by about 1 MB per round, and would never evict a schema.
 */
const CACHED_SCHEMAS = 20;
/** The run has stalled if no lagging connector catches up for this long. */
const STALL_MS = 300_000;

interface Connector extends OpenDestination {
  readonly name: string;
  readonly input: Input;
}

interface FuzzOptions {
  readonly sinks: readonly string[];
  readonly inputs: readonly Input[];
  /** The sinks take turns, so each input still reaches some sink. */
  readonly inputsPerSink: number;
  readonly seconds: number;
  readonly seed: number;
  readonly servicePort: (name: ServiceName) => Promise<number>;
}

export async function fuzzSinks(suite: Suite, options: FuzzOptions): Promise<void> {
  const directory = suite.scratchDirectory({ keepOnFailure: true });
  await using stack = new AsyncDisposableStack();
  const connectors = await openConnectors(directory, options);
  const registry = stack.use(await startTestRegistry());
  const broker = await startBrokerUnderTest({
    brokers: 1,
    configs: ['log.message.timestamp.after.max.ms=9223372036854775807', 'log.retention.ms=-1'],
  });
  stack.defer(() => broker.stop());
  const kafka = stack.use(connect({ brokers: [broker.bootstrap] }));
  const inputs = [...new Set(connectors.map(({ input }) => input))];
  await kafka.admin.topics.create([
    ...inputs.map((topic) => ({ topic, partitions: 1 })),
    // The limit makes the worker truncate the dead letters of large records.
    ...connectors.map(({ name }) => ({
      topic: `letters_${name}`,
      partitions: 1,
      configs: { 'max.message.bytes': 200_000 },
    })),
  ]);
  const configs = connectors.map(({ name, input, config }) => [
    name,
    {
      topics: input,
      'errors.tolerance': 'all',
      'errors.deadletterqueue.topic.name': `letters_${name}`,
      'offset.flush.interval.ms': 200,
      ...converterConfig(input, registry),
      'value.converter.schemas.cache.size': CACHED_SCHEMAS,
      ...config,
    },
  ]);
  const file = join(directory, 'connectors.json');
  writeFileSync(file, JSON.stringify({ connectors: Object.fromEntries(configs) as object }));
  const address = `127.0.0.1:${await freePort()}`;
  const brokers = ['--brokers', broker.bootstrap];
  const serve = ['connect', 'serve', '--listen', address, '--allow-path', directory];
  const died = new AbortController();
  const worker = new ProgramProcess({
    name: 'the worker',
    command: [process.execPath, '--max-old-space-size=416', CLI, ...serve, ...brokers],
    logFile: join(directory, 'worker.log'),
    onFailure: (error) => died.abort(error),
  });
  stack.defer(() => worker.kill());
  const apply = ['apply', '-f', file, '--worker', address, '--wait', '5m'];
  await runCommand(process.execPath, [CLI, ...apply, ...brokers]);

  const generators = await Promise.all(
    inputs.map((input) => RecordGenerator.open(input, registry, options.seed)),
  );
  const producer = kafka.producer();
  const sent = new Map<Input, number>();
  let rounds = 0;
  // Four rounds include every known attack, however slow the machine is.
  for (
    const end = performance.now() + options.seconds * 1000;
    performance.now() < end || rounds < 4;
    rounds++
  ) {
    for (const [at, input] of inputs.entries()) {
      const records = await generators[at]!.round(RECORDS_PER_ROUND);
      await producer.sendMany(input, records);
      sent.set(input, (sent.get(input) ?? 0) + records.length);
    }
    await waitUntilCaughtUp(kafka, connectors, sent, died.signal);
  }
  print(`${rounds} rounds`);
  for (const connector of connectors)
    await suite.test(`fuzz: ${connector.name}`, () => audit(kafka, connector, sent.get(connector.input)!), {
      only: 'fuzz',
    });
  died.signal.throwIfAborted();
}

async function openConnectors(
  directory: string,
  { sinks, inputs, inputsPerSink, servicePort }: FuzzOptions,
): Promise<Connector[]> {
  const connectors: Connector[] = [];
  for (const [index, sink] of sinks.entries())
    for (let turn = 0; turn < Math.min(inputsPerSink, inputs.length); turn++) {
      const input = inputs[(index + turn) % inputs.length]!;
      const name = `${sink}_${input}`;
      const { service, open } = SINKS[sink]!;
      mkdirSync(join(directory, name));
      const destination = await open({
        name: `fuzz_${name}`,
        schemaless: input === 'json',
        directory: join(directory, name),
        port: service === undefined ? 0 : await servicePort(service),
      });
      connectors.push({ ...destination, name, input });
    }
  return connectors;
}

/**
 * Resolves when every connector has committed all records.
 * @throws if a connector has stalled or `signal` is aborted
 */
async function waitUntilCaughtUp(
  kafka: Kafka,
  connectors: readonly Connector[],
  sent: ReadonlyMap<Input, number>,
  signal: AbortSignal,
): Promise<void> {
  let lagging = connectors;
  // The timeout restarts whenever a connector catches up.
  while (lagging.length > 0) {
    lagging = await waitUntil(
      async () => {
        signal.throwIfAborted();
        const offsets = await Promise.all(
          lagging.map(({ name }) => kafka.admin.groups.committed(`connect-${name}`)),
        );
        const remaining = lagging.filter(({ input }, at) => offsets[at]![0]?.offset !== sent.get(input));
        return remaining.length < lagging.length && remaining;
      },
      {
        timeoutMs: STALL_MS,
        intervalMs: 200,
        message: () => `stalled for ${STALL_MS} ms: ${lagging.map(({ name }) => name).join(', ')}`,
      },
    );
  }
}

/** Checks that stored + dead-lettered = sent, and that no ordinary record was dead-lettered. */
async function audit(kafka: Kafka, { name, countStored }: Connector, sent: number) {
  const violations: string[] = [];
  const rejected = new Set<string | null | undefined>();
  const assign = [{ topic: `letters_${name}`, partition: 0 }];
  await using consumer = kafka.consumer({ assign, from: 'earliest' });
  const [end] = await consumer.endOffsets(assign);
  if (end!.offset > 0)
    for await (const { key, headers, offset } of consumer) {
      rejected.add(headers.text('__connect.errors.offset'));
      if (key !== null && Buffer.from(key).toString() === ORDINARY_KEY && violations.length === 0)
        violations.push(
          `an ordinary record was rejected: ${headers.text('__connect.errors.exception.message')}`,
        );
      if (offset + 1 === end!.offset) break;
    }
  const stored = await countStored();
  if (stored + rejected.size !== sent) violations.push('stored + dead-lettered does not equal sent');
  return { summary: `sent ${sent}, stored ${stored}, dead-lettered ${rejected.size}`, violations };
}
