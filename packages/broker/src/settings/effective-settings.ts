// The current broker config: the static config, overridden by the cluster-wide and per-broker dynamic configs
// (KIP-226).
import type { ConfigOverrides, MetadataImage } from '../image/image.ts';
import { withDynamicConfigs, type BrokerConfig } from './broker-settings.ts';

export class DynamicBrokerConfig {
  readonly #staticConfig: BrokerConfig;
  readonly #image: () => MetadataImage;
  readonly #brokerId: string;
  #configs: ReadonlyMap<string, ConfigOverrides> | undefined;
  #current: BrokerConfig;

  /** @param image returns the current metadata image */
  constructor(staticConfig: BrokerConfig, image: () => MetadataImage, brokerId: number) {
    this.#staticConfig = staticConfig;
    this.#image = image;
    this.#brokerId = String(brokerId);
    this.#current = staticConfig;
  }

  /** Recomputed only when the dynamic broker configs have changed. */
  get current(): BrokerConfig {
    const configs = this.#image().brokerConfigs;
    if (configs !== this.#configs) {
      this.#configs = configs;
      this.#current = withDynamicConfigs(this.#staticConfig, configs.get(''), configs.get(this.#brokerId));
    }
    return this.#current;
  }
}
