// Starts client programs, and collects what they report. Each client has a name, which is also its topic if
// it produces, and its group if it consumes. It reports lines of the form `NAME EVENT DETAIL`:
//
//   ok         a producer's number was acknowledged, or a consumer has received `partition:offset`
//   error      the client has reported an error, and continues
//   failed     the client has stopped
//   restored   Kafka Streams has read this many records of a changelog
import { join } from 'node:path';
import { connect, type Kafka } from '@moldau/client';
import { ProgramProcess, waitUntil } from '@moldau/runtime/test-support';
import { JavaPrograms } from '../../../robustness/crash/java-programs.ts';
import { buildGoProgram } from '../../../harness/install-cache.ts';
import { stimulusDelay } from '../../../harness/stimulus-delay.ts';
import {
  installNodeClients,
  nodeClientsDirectory,
} from '../../../compatibility/interop/clients-node/install.ts';
import { installConfluentKafka } from '../../../compatibility/interop/clients/libraries.ts';
import { WAIT } from '../site.ts';

type ClientEvent = 'ok' | 'error' | 'failed' | 'restored';

export class RunningClients implements AsyncDisposable {
  readonly #bootstrap: string;
  readonly #input: string;
  readonly #events = new Map<string, string[]>();
  readonly #cleanup = new AsyncDisposableStack();

  /** @param input the topic that the consumers read */
  constructor(bootstrap: string, input: string) {
    this.#bootstrap = bootstrap;
    this.#input = input;
  }

  /** Returns the details of the client's events of one kind. The array grows with later events. */
  events(name: string, event: ClientEvent): string[] {
    const key = `${name} ${event}`;
    if (!this.#events.has(key)) this.#events.set(key, []);
    return this.#events.get(key)!;
  }

  /** Waits until each of the clients has reported `count` more successes. Rejects if one fails. */
  async awaitProgress(names: readonly string[], count = 1): Promise<void> {
    const goals = names.map((name) => [name, this.events(name, 'ok').length + count] as const);
    for (const [name, goal] of goals) {
      const message = (): string =>
        `${name} makes no progress: ${this.events(name, 'failed')[0] ?? this.events(name, 'error').at(-1)}`;
      const hasFailed = (): boolean => this.events(name, 'failed').length > 0;
      await waitUntil(() => hasFailed() || this.events(name, 'ok').length >= goal, { ...WAIT, message });
      if (hasFailed()) throw new Error(message());
    }
  }

  /** See MirrorClients.java for the roles. */
  async startJava(directory: string, roles: readonly string[]): Promise<ProgramProcess> {
    const programs = await JavaPrograms.install('java-mirror', import.meta.dirname);
    const args = [this.#bootstrap, join(directory, 'state'), this.#input, ...roles];
    return this.#start(programs.command('MirrorClients', args, 'warn', '192m'), join(directory, 'java.log'));
  }

  /** Starts a producer and a consumer of each other library. */
  async startOthers(directory: string): Promise<void> {
    await installNodeClients();
    const commands = {
      kafkajs: [process.execPath, join(nodeClientsDirectory, 'kafkajs-mirror-agent.ts')],
      librdkafka: [await installConfluentKafka(), join(import.meta.dirname, 'librdkafka_clients.py')],
      'franz-go': [await buildGoProgram('mirror-franz-go', join(import.meta.dirname, 'franz-go'))],
    };
    for (const [name, command] of Object.entries(commands))
      this.#start([...command, this.#bootstrap, this.#input], join(directory, `${name}.log`));
    this.#startMoldau(connect({ brokers: [this.#bootstrap] }));
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.#cleanup.disposeAsync();
  }

  #start(command: readonly string[], logFile: string): ProgramProcess {
    const onLine = (line: string): void => {
      const [name = '', event, ...detail] = line.split(' ');
      this.events(name, event as ClientEvent).push(detail.join(' '));
    };
    const program = new ProgramProcess({ name: 'a client', command, logFile, onLine });
    this.#cleanup.defer(() => program.kill());
    return program;
  }

  #startMoldau(kafka: Kafka): void {
    this.#cleanup.defer(() => kafka.close({ timeout: 1000 }).catch(() => {}));
    const produce = async (name: string, send: (record: { value: string }) => Promise<unknown>) => {
      for (let n = 0; ; n++) {
        await send({ value: String(n) });
        this.events(name, 'ok').push(String(n));
        await stimulusDelay(100);
      }
    };
    const roles: Record<string, (name: string) => Promise<void>> = {
      'moldau-producer': (name) => {
        const producer = kafka.producer();
        return produce(name, (record) => producer.send(name, record));
      },
      'moldau-transactional': (name) => {
        const producer = kafka.producer({ transactionalId: name, transactionTimeout: 10_000 });
        return produce(name, (record) => producer.transaction((each) => each.send(name, record)));
      },
      'moldau-consumer': async (group) => {
        for await (const record of kafka.consumer({ group, topics: [this.#input], from: 'earliest' }))
          this.events(group, 'ok').push(`${record.partition}:${record.offset}`);
      },
    };
    for (const [name, run] of Object.entries(roles))
      run(name).catch((error: unknown) => this.events(name, 'failed').push(String(error)));
  }
}
