// Records the replication slots that the connectors of `moldau dev` create, so that a reset can drop them
// after their connectors have changed or gone, and without a broker.
//
// Invariants:
// - A slot that a connector has merely found is never recorded.
// - Only its owner can read the file, because a config has the database's password.

import { existsSync, readFileSync } from 'node:fs';
import type { SlotIdentity } from '@moldau/cdc/verify';
import { writePrivateFile } from '@moldau/runtime/node/private-file';
import type { LogEntry } from './dev-broker.ts';

type Config = Readonly<Record<string, string>>;

export interface CreatedSlot extends SlotIdentity {
  readonly connector: string;
  /** Undefined for a connector that is not in the project file. */
  readonly config: Config | undefined;
}

export class CreatedSlots {
  readonly #file: string;
  readonly #configs = new Map<string, Config>();
  #slots: readonly CreatedSlot[];

  constructor(file: string) {
    this.#file = file;
    this.#slots = existsSync(file) ? (JSON.parse(readFileSync(file, 'utf8')) as CreatedSlot[]) : [];
  }

  get all(): readonly CreatedSlot[] {
    return this.#slots;
  }

  /** Call this before the configs are applied. */
  learnConfigs(connectors: readonly { readonly name: string; readonly config: Config }[]): void {
    for (const { name, config } of connectors) this.#configs.set(name, config);
  }

  onLog({ event, connector = '', slot = '', database = '', system = '' }: LogEntry): void {
    if (event !== 'postgres.creating_slot') return;
    const created = { connector, slot, database, system, config: this.#configs.get(connector) };
    this.#save([...this.#without(created), created]);
  }

  remove(slot: CreatedSlot): void {
    this.#save(this.#without(slot));
  }

  #without({ slot, system }: CreatedSlot): CreatedSlot[] {
    return this.#slots.filter((other) => other.slot !== slot || other.system !== system);
  }

  #save(slots: readonly CreatedSlot[]): void {
    writePrivateFile(this.#file, JSON.stringify(slots));
    this.#slots = slots;
  }
}
