// Controls LoadJvm.java, which runs all Java loads of a run in one JVM.
//
// Invariants:
// - One load runs at a time.
// - After a failure or a timeout, the next load starts a new JVM.
import { join } from 'node:path';
import { type Child, CommandFailed, startChild } from '../child.ts';
import type { KafkaHome } from '../systems/kafka.ts';
import { javaCommand, type ProduceRun, producerArgs, parseProducer, TOOLS_PACKAGE } from './java.ts';
import type { Pace, PacedLatency } from './librdkafka.ts';

/** Sixteen producers buffer 32 MB each. */
const HEAP = '1536M';
const END_OF_OUTPUT = 'DONE\n';

export class LoadJvm {
  readonly #home: KafkaHome;
  readonly #timeoutMs: number;
  #child: Child | undefined;
  #onOutput: (text: string) => void = () => {};

  /** @param timeoutMs the time limit of each load */
  constructor(home: KafkaHome, timeoutMs: number) {
    this.#home = home;
    this.#timeoutMs = timeoutMs;
  }

  /** Returns the JVM's process ID, or nothing if no load has started it. */
  pids(): number[] {
    return this.#child === undefined ? [] : [this.#child.pid];
  }

  /** Runs one of Kafka's tools and returns its output. */
  runTool(tool: string, args: readonly string[], copies = 1): Promise<string> {
    return this.#run(tool, ['tool', copies, `${TOOLS_PACKAGE}.${tool}`, ...args]);
  }

  /** Runs `producers` instances of ProducerPerformance. Returns their total records per second. */
  async produceTogether(address: string, load: ProduceRun, producers: number): Promise<number> {
    const start = performance.now();
    const output = await this.runTool('ProducerPerformance', producerArgs(address, load), producers);
    const seconds = (performance.now() - start) / 1000;
    // The threads interleave their lines, but do not split them.
    const summaries = output.split('\n').filter((line) => line.endsWith('99.9th.'));
    if (summaries.length !== producers)
      throw new Error(`only ${summaries.length} of ${producers} producers finished:\n${output}`);
    for (const summary of summaries) parseProducer(summary, load.records, false);
    return (producers * load.records) / seconds;
  }

  /** Produces at a fixed rate while a consumer reads. The first `warmupSeconds` are excluded. */
  async latency(address: string, topic: string, pace: Pace): Promise<PacedLatency> {
    const { perSecond, recordSize, warmupSeconds, seconds } = pace;
    const words = ['paced', address, topic, perSecond, recordSize, warmupSeconds, seconds];
    return JSON.parse(await this.#run('the paced Java load', words)) as PacedLatency;
  }

  async stop(): Promise<void> {
    const child = this.#child;
    this.#child = undefined;
    await child?.stop(0);
  }

  async #run(name: string, words: readonly (string | number)[]): Promise<string> {
    const source = join(import.meta.dirname, 'LoadJvm.java');
    const child = (this.#child ??= startChild([...javaCommand(this.#home, HEAP), source], {
      keepStdin: true,
      onStdout: (text) => this.#onOutput(text),
    }));
    const done = Promise.withResolvers<string>();
    let output = '';
    this.#onOutput = (text) => {
      output += text;
      if (output.endsWith(END_OF_OUTPUT)) done.resolve(output.slice(0, -END_OF_OUTPUT.length));
    };
    const fail = (problem: string): void =>
      done.reject(new CommandFailed(`${name} ${problem}.\nThe end of its output:\n${child.tail()}`));
    const timer = setTimeout(() => fail(`took more than ${this.#timeoutMs / 1000} s`), this.#timeoutMs);
    const onExit = (): void => fail('ended its JVM');
    child.exited.then(onExit, onExit);
    child.writeLine(words.join('\t'));
    try {
      return await done.promise;
    } catch (error) {
      await this.stop();
      throw error;
    } finally {
      clearTimeout(timer);
    }
  }
}
