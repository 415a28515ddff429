// A consumer tries a partition that cannot be read, or a broker that is away, again for ever and says nothing. Who waits at the command is told why nothing
// comes; and who waits for its end gets one.
//
//   in trouble ──(a second)──> note, once ──(`patience`, with no records meanwhile)──> given up
//
// Must stay true: what is said about once is not said again before the consumer has been well.

import type { Consumer } from '@moldau/client/consumer/consumer-api.ts';
import { QUIET_MS } from '../command/slow-connection.ts';

/** How often it is looked, in ms. */
const LOOK_EVERY_MS = 250;

export interface StallWatch extends Disposable {
  /** Aborted when it is given up; the reason is what was in the way. */
  readonly signal: AbortSignal;
  /** Records came, of whichever partition. */
  wentOn(): void;
}

/** `patience` in ms. */
export function watchStalls(
  consumer: Pick<Consumer, 'status'>,
  patience: number,
  note: (text: string) => void,
): StallWatch {
  const givenUp = new AbortController();
  let well = performance.now();
  let lastRecords = well;
  let told = false;
  const timer = setInterval(() => {
    const { status } = consumer;
    const now = performance.now();
    // Without an error it waits for something that is in order, such as the end of a transaction.
    if (status.state !== 'stalled' || status.error === undefined) {
      well = now;
      told = false;
    } else if (now - Math.max(well, lastRecords) >= patience) givenUp.abort(status.error);
    else if (!told && now - well >= QUIET_MS) {
      told = true;
      note(`Trying again, Ctrl-C ends: ${status.why}`);
    }
  }, LOOK_EVERY_MS);
  return {
    signal: givenUp.signal,
    wentOn: () => void (lastRecords = performance.now()),
    [Symbol.dispose]: () => clearInterval(timer),
  };
}
