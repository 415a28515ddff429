// Closes the connection of a client that does not read its response. Node's socket timeout cannot do this,
// because a client resets it by sending or reading one byte, and because an idle event stream is healthy.
//
// Invariants:
// - A connection is closed if it has unsent data and completes no write for RESPONSE_TIMEOUT_MS.
// - No timer runs while no response is in progress.
import type { ServerResponse } from 'node:http';
import type { Clock, Timer } from '@moldau/runtime';

export const RESPONSE_TIMEOUT_MS = 60_000;
export const CHECK_INTERVAL_MS = 5000;

interface Progress {
  sentBytes: number;
  stalledMs: number;
}

export class ResponseDeadline {
  readonly #clock: Pick<Clock, 'setTimer'>;
  readonly #responses = new Map<ServerResponse, Progress>();
  #timer: Timer | undefined;

  constructor(clock: Pick<Clock, 'setTimer'>) {
    this.#clock = clock;
  }

  /** @param response must be the one that its connection is sending */
  watch(response: ServerResponse): void {
    this.#responses.set(response, { sentBytes: -1, stalledMs: 0 });
    this.#timer ??= this.#clock.setTimer(CHECK_INTERVAL_MS, () => this.#check());
    response.once('close', () => {
      this.#responses.delete(response);
      if (this.#responses.size > 0) return;
      this.#timer?.cancel();
      this.#timer = undefined;
    });
  }

  #check(): void {
    this.#timer = this.#clock.setTimer(CHECK_INTERVAL_MS, () => this.#check());
    for (const [{ req }, progress] of this.#responses) {
      const { socket } = req;
      const sentBytes = socket.writableLength === 0 ? -1 : socket.bytesWritten - socket.writableLength;
      const isStalled = sentBytes !== -1 && sentBytes === progress.sentBytes;
      progress.sentBytes = sentBytes;
      progress.stalledMs = isStalled ? progress.stalledMs + CHECK_INTERVAL_MS : 0;
      if (progress.stalledMs >= RESPONSE_TIMEOUT_MS) socket.destroy();
    }
  }
}
