// The control client, which runs during the attacks. It repeatedly produces and consumes with KafkaJS, and
// must see no errors and receive every record within the default timeout.
import { join } from 'node:path';
import { AgentProcess } from '../interop/agent/agent-process.ts';
import { clientsNode, installClientsNode } from '../interop/clients-node/folder.ts';
import { loadRows } from '../interop/dataset.ts';
import { askUntil, until } from '../interop/deadline.ts';
import { rowsFile, writeRowsFile } from '../interop/rows-file.ts';
import type { Findings } from './findings.ts';

const ROUND = 200;

export class Bystander {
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
  static async start(bootstrap: string, findings: Findings): Promise<Bystander> {
    await installClientsNode();
    writeRowsFile(loadRows(Date.now()));
    const command = [process.execPath, join(clientsNode, 'kafkajs-agent.ts'), bootstrap];
    const [producer, consumer] = await Promise.all([
      AgentProcess.start(command),
      AgentProcess.start(command),
    ]);
    const topic = `bystander-${process.pid}`;
    await producer.ask('createTopic', { topic, partitions: 3 });
    await askUntil(
      'the topic',
      () => producer.ask('partitionCount', { topic }),
      (count) => count === 3,
    );
    await consumer.ask('join', {
      topic,
      group: topic,
      commits: true,
      sessionTimeoutMs: 10_000,
      startAt: null,
    });
    await until(
      [consumer.changing],
      'the control client\'s partition assignment',
      () => consumer.assigned.size === 3,
    );
    return new Bystander(producer, consumer, topic, findings);
  }

  /** Produces and consumes until `deadline` (a performance.now() time). Records any failure as a finding. */
  async run(time: number): Promise<void> {
    while (performance.now() < time) {
      const started = performance.now();
      try {
        const from = (this.rounds * ROUND) % 10_000;
        const wanted = (this.rounds + 1) * ROUND;
        await this.#producer.ask('produce', {
          topic: this.#topic,
          codec: 'none',
          file: rowsFile,
          from,
          to: from + ROUND,
        });
        await until(
          [this.#consumer.changing],
          `${wanted} records`,
          () => this.#consumer.received.distinct >= wanted,
        );
        if (this.#consumer.received.distinct > wanted) throw new Error('received more records than were produced');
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
    await Promise.all([this.#producer.end(), this.#consumer.end()]);
  }
}
