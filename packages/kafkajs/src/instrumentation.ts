// KafkaJS instrumentation events, delivered synchronously to listeners.
//
// Invariants:
// - An error from a listener is logged and has no other effect.
// - An event without listeners is not created.

import { KafkaJSNonRetriableError } from './errors.ts';
import type { Logger } from './logger.ts';

export interface InstrumentationEvent<T> {
  id: string;
  type: string;
  timestamp: number;
  payload: T;
}

export type RemoveInstrumentationEventListener<_T> = () => void;

export type ValueOf<T> = T[keyof T];

// oxlint-disable-next-line typescript/no-explicit-any -- kafkajs's own type of a listener for any event.
type Listener = (event: InstrumentationEvent<any>) => unknown;

let lastId = 0;

export class Instrumentation {
  readonly #names: ReadonlySet<string>;
  readonly #keys: string;
  readonly #logger: Logger;
  readonly #listeners = new Map<string, Set<Listener>>();
  /** Called when an event gets its first listener or loses its last one. */
  onListenersChanged: (name: string, listening: boolean) => void = () => {};

  constructor(names: Readonly<Record<string, string>>, ownerName: string, logger: Logger) {
    this.#names = new Set(Object.values(names));
    this.#keys = Object.keys(names)
      .map((key) => `${ownerName}.events.${key}`)
      .join(', ');
    this.#logger = logger;
  }

  /** @throws KafkaJSNonRetriableError if the event name is unknown */
  on(name: string, listener: Listener): () => void {
    if (!this.#names.has(name))
      throw new KafkaJSNonRetriableError(`Event name should be one of ${this.#keys}`);
    let listeners = this.#listeners.get(name);
    if (listeners === undefined) this.#listeners.set(name, (listeners = new Set()));
    // Wrap the listener, so that registering the same function twice creates two registrations.
    const registration: Listener = (event) => listener(event);
    listeners.add(registration);
    if (listeners.size === 1) this.onListenersChanged(name, true);
    return () => {
      if (listeners.delete(registration) && listeners.size === 0) this.onListenersChanged(name, false);
    };
  }

  has(name: string): boolean {
    return (this.#listeners.get(name)?.size ?? 0) > 0;
  }

  emit(name: string, payload: unknown): void {
    const listeners = this.#listeners.get(name);
    if (listeners === undefined || listeners.size === 0) return;
    const event = { id: lastId++, type: name, timestamp: Date.now(), payload };
    for (const listener of listeners) void this.#call(listener, event as never, name);
  }

  async #call(listener: Listener, event: InstrumentationEvent<unknown>, eventName: string): Promise<void> {
    try {
      await listener(event);
    } catch (error) {
      const { message, stack } = error as Error;
      this.#logger.error(`Failed to execute listener: ${message}`, { eventName, stack });
    }
  }
}
