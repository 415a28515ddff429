// The current broker config: the static config, overridden by the cluster-wide and per-broker dynamic configs
// (KIP-226).
import type { ConfigOverrides, MetadataImage } from '../image/image.ts';
import { withDynamicConfigs, type BrokerSettings } from './broker-settings.ts';

export class EffectiveSettings {
  readonly #started: BrokerSettings;
  readonly #image: () => MetadataImage;
  readonly #brokerId: string;
  #configs: ReadonlyMap<string, ConfigOverrides> | undefined;
  #current: BrokerSettings;

  /** @param image returns the current metadata image */
  constructor(started: BrokerSettings, image: () => MetadataImage, brokerId: number) {
    this.#started = started;
    this.#image = image;
    this.#brokerId = String(brokerId);
    this.#current = started;
  }

  /** Recomputed only when the dynamic broker configs have changed. */
  get current(): BrokerSettings {
    const configs = this.#image().brokerConfigs;
    if (configs !== this.#configs) {
      this.#configs = configs;
      this.#current = withDynamicConfigs(this.#started, configs.get(''), configs.get(this.#brokerId));
    }
    return this.#current;
  }
}
