// Starts a cluster with a console in front of it.
import { freePort, ProgramProcess, READY_LINE } from '@moldau/runtime/test-support';
import { CLI } from '../../harness/serve-command.ts';
import { startKafka } from '../client/clusters.ts';
import { startCluster } from '../../harness/broker-under-test.ts';
import { configFlags } from '../../harness/serve-command.ts';
import type { TargetName } from './walk.ts';

export interface Target extends AsyncDisposable {
  readonly brokers: readonly string[];
  /** The console's URL. */
  readonly url: string;
}

export const startTarget = (name: TargetName, bucket: boolean): Promise<Target> =>
  name === 'kafka' ? startKafkaTarget() : startMoldauTarget(name === 'local' ? 'embedded' : name, bucket);

/** Reads the URL from the log of a broker that has just started. */
export const findConsoleUrl = ({ log }: { readonly log: string }): string =>
  /(?<=http\.listening.*)http:\/\/[\d.:]+/.exec(log)![0];

/** Three brokers, and the console that the first process serves. */
async function startMoldauTarget(on: 'embedded' | 'cluster', bucket: boolean): Promise<Target> {
  // At its usual low priority, the console would starve while other suites load the machine.
  const configs = configFlags(['group.initial.rebalance.delay.ms=0', 'moldau.console.niceness=0']);
  const flags = ['--http', '127.0.0.1:0', ...configs];
  const { brokers, end } = await startCluster({ on, bucket, count: 3, flags, seed: 0 });
  return {
    brokers: brokers.bootstrap.split(','),
    url: findConsoleUrl(brokers.processes[0]!),
    [Symbol.asyncDispose]: () => end(),
  };
}

/** Apache Kafka, and `moldau console`. */
async function startKafkaTarget(): Promise<Target> {
  await using stack = new AsyncDisposableStack();
  const kafka = stack.adopt(await startKafka(), (started) => started.stop());
  const flags = ['-b', kafka.bootstrap, '--http', `127.0.0.1:${await freePort()}`];
  const program = new ProgramProcess({
    name: 'moldau console',
    command: [process.execPath, CLI, 'console', ...flags],
    readyPattern: READY_LINE,
    onOutput: (text, stream) => void (stream === 'stderr' && process.stderr.write(text)),
  });
  stack.defer(async () => void (await program.terminate()));
  const url = await program.ready();
  const started = stack.move();
  return { brokers: [kafka.bootstrap], url, [Symbol.asyncDispose]: () => started.disposeAsync() };
}
