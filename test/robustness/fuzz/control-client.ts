// The control client, which runs during the attacks. It repeatedly produces and consumes with KafkaJS, and
// must see no errors and receive every record within the default timeout.
import { join } from 'node:path';
import { pollUntil, until } from '../../harness/wait.ts';
import { AgentProcess } from '../../compatibility/interop/agent/agent-process.ts';
import {
  installNodeClients,
  nodeClientsDirectory,
} from '../../compatibility/interop/clients-node/install.ts';
import { loadRows, rowsFile, writeRowsFile } from '../../compatibility/interop/dataset.ts';
import type { Findings } from './findings.ts';

const RECORDS_PER_ROUND = 200;

export class ControlClient {
  readonly #producer: AgentProcess;
  readonly #consumer: AgentProcess;
  readonly #topic: string;
  readonly #findings: Findings;
  /** Number of completed rounds. `slowestMs` is the duration of the longest. */
  rounds = 0;
  slowestMs = 0;

  private constructor(producer: AgentProcess, consumer: AgentProcess, topic: string, findings: Findings) {
    this.#producer = producer;
    this.#consumer = consumer;
    this.#topic = topic;
    this.#findings = findings;
  }

  /**
   * Starts the producer and the consumer, creates the topic and joins the group. Call it before the attacks
   * start.
   */
  static async start(bootstrap: string, findings: Findings): Promise<ControlClient> {
    await installNodeClients();
    writeRowsFile(loadRows(Date.now()));
    const command = [process.execPath, join(nodeClientsDirectory, 'kafkajs-agent.ts'), bootstrap];
    const [producer, consumer] = await Promise.all([
      AgentProcess.start(command),
      AgentProcess.start(command),
    ]);
    const topic = `bystander-${process.pid}`;
    await producer.call('createTopic', { topic, partitions: 3 });
    await pollUntil(
      'the topic',
      () => producer.call('partitionCount', { topic }),
      (count) => count === 3,
    );
    await consumer.call('join', {
      topic,
      group: topic,
      commits: true,
      sessionTimeoutMs: 10_000,
      startAt: null,
    });
    await until(
      [consumer.changes],
      "the control client's partition assignment",
      () => consumer.assigned.size === 3,
    );
    return new ControlClient(producer, consumer, topic, findings);
  }

  /** Produces and consumes until the signal is aborted. Records any failure as a finding. */
  async run(signal: AbortSignal): Promise<void> {
    while (!signal.aborted) {
      const started = performance.now();
      try {
        const from = (this.rounds * RECORDS_PER_ROUND) % 10_000;
        const expected = (this.rounds + 1) * RECORDS_PER_ROUND;
        await this.#producer.call('produce', {
          topic: this.#topic,
          codec: 'none',
          file: rowsFile,
          from,
          to: from + RECORDS_PER_ROUND,
        });
        await until(
          [this.#consumer.changes],
          `${expected} records`,
          () => this.#consumer.received.distinct >= expected,
          () => `${this.#consumer.received.distinct} have arrived`,
        );
        if (this.#consumer.received.distinct > expected)
          throw new Error('received more records than were produced');
      } catch (error) {
        this.#findings.add(
          'the control client failed',
          error instanceof Error ? error.message : String(error),
        );
        return;
      }
      this.rounds += 1;
      this.slowestMs = Math.max(this.slowestMs, performance.now() - started);
    }
  }

  async stop(): Promise<void> {
    await Promise.all([this.#producer.stop(), this.#consumer.stop()]);
  }
}
