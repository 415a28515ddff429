// A simulated administrator that keeps changing quotas and topic compression. The changes must not lose,
// duplicate or reorder records. All quotas are removed at the end.
import {
  alterClientQuotasRequest,
  alterClientQuotasResponse,
  newAlterClientQuotasRequest,
  newAlterClientQuotasRequestEntityData,
  newAlterClientQuotasRequestEntryData,
  newOpData,
} from '@moldau/protocol/messages/alter-client-quotas';
import {
  incrementalAlterConfigsRequest,
  incrementalAlterConfigsResponse,
  newAlterableConfig,
  newAlterConfigsResource,
  newIncrementalAlterConfigsRequest,
} from '@moldau/protocol/messages/incremental-alter-configs';
import { ErrorCode } from '@moldau/protocol';
import type { SeededRandom } from '@moldau/runtime/simulated';
import { ConfigResourceType } from '../../src/config/config-resource.ts';
import { retryUntilResponse, type BrokerConnections } from './broker-connections.ts';
import { randomBetween, checkRetriable, type ClusterRun } from './run-state.ts';

const CODECS = ['producer', 'uncompressed', 'gzip', 'snappy', 'lz4', 'zstd'];
const SET = 0;

interface Quota {
  readonly type: string;
  readonly key: string;
  readonly lowest: number;
  readonly highest: number;
}

/**
 * Default quotas, so that they apply to all clients. They are low enough to be hit and high enough to allow
 * progress.
 */
const QUOTAS: readonly Quota[] = [
  { type: 'client-id', key: 'producer_byte_rate', lowest: 500, highest: 20_000 },
  { type: 'user', key: 'producer_byte_rate', lowest: 500, highest: 20_000 },
  { type: 'ip', key: 'connection_creation_rate', lowest: 2, highest: 20 },
];

export class ConfigChurn {
  readonly #state: ClusterRun;
  readonly #connections: BrokerConnections;
  readonly #topics: readonly string[];
  readonly #random: SeededRandom;
  changes = 0;

  constructor(state: ClusterRun, connections: BrokerConnections, topics: readonly string[]) {
    this.#state = state;
    this.#connections = connections;
    this.#topics = topics;
    this.#random = state.cluster.random.fork();
  }

  async run(): Promise<void> {
    while (!this.#state.draining) {
      const quota = this.#pick(QUOTAS);
      if (this.#random.chance(0.5)) await this.#changeCompression(this.#pick(this.#topics));
      else await this.#setQuota(quota, randomBetween(this.#random, quota.lowest, quota.highest));
      this.changes += 1;
      await this.#state.cluster.sleep(this.#random.integer(300));
    }
    for (const quota of QUOTAS) await this.#setQuota(quota, undefined);
  }

  async #changeCompression(topic: string): Promise<void> {
    const configs = [
      newAlterableConfig({
        name: 'compression.type',
        configOperation: SET,
        value: this.#pick(CODECS),
      }),
    ];
    const resource = newAlterConfigsResource({
      resourceType: ConfigResourceType.TOPIC,
      resourceName: topic,
      configs,
    });
    const message = newIncrementalAlterConfigsRequest({ resources: [resource] });
    await this.#retry('IncrementalAlterConfigs', async () => {
      const response = await this.#connections.request(
        0,
        incrementalAlterConfigsRequest,
        incrementalAlterConfigsResponse,
        message,
        incrementalAlterConfigsRequest.highestVersion,
      );
      return response.responses[0]!.errorCode;
    });
  }

  async #setQuota({ type, key }: Quota, value: number | undefined): Promise<void> {
    const entry = newAlterClientQuotasRequestEntryData({
      entity: [newAlterClientQuotasRequestEntityData({ entityType: type, entityName: null })],
      ops: [newOpData({ key, value: value ?? 0, remove: value === undefined })],
    });
    const message = newAlterClientQuotasRequest({ entries: [entry] });
    await this.#retry('AlterClientQuotas', async () => {
      const response = await this.#connections.request(
        0,
        alterClientQuotasRequest,
        alterClientQuotasResponse,
        message,
        alterClientQuotasRequest.highestVersion,
      );
      return response.entries[0]!.errorCode;
    });
  }

  #pick<Item>(items: readonly Item[]): Item {
    return items[this.#random.integer(items.length)] as Item;
  }

  async #retry(api: string, attempt: () => Promise<number>): Promise<void> {
    await retryUntilResponse(
      this.#state.cluster,
      () => this.#state.finished,
      async () => {
        const code = await attempt();
        if (code === ErrorCode.NONE) return true;
        return checkRetriable(this.#state, api, code) ? undefined : true;
      },
    );
  }
}
