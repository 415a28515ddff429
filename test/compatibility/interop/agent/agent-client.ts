// An InteropClient backed by agent processes: one for admin calls and producing, and one per group member.
import {
  type Codec,
  type InteropClient,
  type JoinOptions,
  type Member,
  type RowRange,
  type Scenario,
  SESSION_TIMEOUT_MS,
} from '../client.ts';
import { type Row, rowsFile } from '../dataset.ts';
import { AgentProcess } from './agent-process.ts';

export interface AgentClientOptions {
  readonly name: string;
  /** The command that starts the agent, including the bootstrap address. */
  readonly command: readonly string[];
  readonly codecs: Readonly<Record<Codec, true | string>>;
  readonly unsupported?: Readonly<Record<string, string>>;
}

export async function startAgentClient(options: AgentClientOptions): Promise<InteropClient> {
  return new AgentClient(options, await AgentProcess.start(options.command));
}

class AgentClient implements InteropClient {
  readonly name: string;
  readonly version: string;
  readonly codecs: Readonly<Record<Codec, true | string>>;
  readonly unsupported: Readonly<Record<string, string>>;
  readonly extraScenarios: readonly Scenario[] = [];
  readonly #command: readonly string[];
  readonly #agent: AgentProcess;

  constructor(options: AgentClientOptions, agent: AgentProcess) {
    this.name = options.name;
    this.version = agent.version;
    this.codecs = options.codecs;
    this.unsupported = options.unsupported ?? {};
    this.#command = options.command;
    this.#agent = agent;
  }

  headersFor(row: Row): Readonly<Record<string, string>> {
    return row.headers;
  }

  async createTopic(topic: string, partitions: number): Promise<void> {
    await this.#agent.call('createTopic', { topic, partitions });
  }

  partitionCount(topic: string): Promise<number> {
    return this.#agent.call('partitionCount', { topic });
  }

  async addPartitions(topic: string, total: number): Promise<void> {
    await this.#agent.call('addPartitions', { topic, total });
  }

  async produce(topic: string, codec: Codec, rows: RowRange): Promise<void> {
    await this.#agent.call('produce', { topic, codec, file: rowsFile, ...rows });
  }

  async offsetsForTime(topic: string, timestamp: number): Promise<ReadonlyMap<number, number>> {
    return byPartition(await this.#agent.call('offsetsForTime', { topic, timestamp }));
  }

  async committed(group: string, topic: string): Promise<ReadonlyMap<number, number>> {
    return byPartition(await this.#agent.call('committed', { group, topic }));
  }

  async join(options: JoinOptions): Promise<Member> {
    const agent = await AgentProcess.start(this.#command);
    try {
      await agent.call('join', {
        topic: options.topic,
        group: options.group,
        commits: options.commits,
        sessionTimeoutMs: SESSION_TIMEOUT_MS,
        startAt: options.startAt === undefined ? null : Object.fromEntries(options.startAt.offsets),
      });
    } catch (error) {
      await agent.kill();
      throw error;
    }
    return {
      received: agent.received,
      assigned: agent.assigned,
      changes: agent.changes,
      kill: () => agent.kill(),
      leave: async () => {
        await agent.call('leave', {});
        await agent.stop();
      },
    };
  }

  close(): Promise<void> {
    return this.#agent.stop();
  }
}

function byPartition(offsets: Record<string, number>): Map<number, number> {
  return new Map(Object.entries(offsets).map(([partition, offset]) => [Number(partition), offset]));
}
