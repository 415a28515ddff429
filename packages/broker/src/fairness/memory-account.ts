// Who makes the process keep memory of one kind (memory-plan.ts names them), and who goes when there is no more room.
//
//   used  [######------]   whoever needs memory takes it
//         [############]   whoever needs more waits, first come first served; meanwhile, four times a second:
//                          of those whose peers are to send on, or to read, and did not for a second, the one goes that holds most
//
// Nobody is sent away while others have room, however slow; and never for what the broker itself has still to do.
//
// Must stay true: what is taken is given back once; who asks is answered once, unless he is gone; one who asks for more than there is at all gets it when
// nobody else holds anything.
import type { Clock, Timer } from '@moldau/runtime';

const LOOK_MS = 250;
/** A peer that has done nothing for so long gives way to others. */
export const STALLED_MS = 1000;
/** What counts as something: this part of what is held for it, so that drips don't. It would be through in about a minute. */
const LEAST_MOVE = 1 / 64;

/** Whom memory is held for. */
export interface Holder {
  /** Bytes that its peer has sent or taken, in all; undefined while it is the broker's turn. */
  moved(): number | undefined;
  /** It has to give back everything, now. */
  expel(): void;
}

interface Asking {
  readonly bytes: number;
  readonly granted: () => void;
}

export class MemoryAccount {
  readonly maxBytes: number;
  readonly #clock: Clock;
  #used = 0;
  /** Those that hold something. No Set: one would be made anew every few requests, as they come and go. */
  readonly #holds: Hold[] = [];
  readonly #asking = new Map<Hold, Asking>();
  #timer: Timer | undefined;

  constructor(clock: Clock, maxBytes: number) {
    this.#clock = clock;
    this.maxBytes = maxBytes;
  }

  get used(): number {
    return this.#used;
  }

  get full(): boolean {
    return this.#used >= this.maxBytes;
  }

  /** Nothing is held yet. */
  open(holder: Holder): Hold {
    return new Hold(this, holder);
  }

  /** Only for Hold. */
  change(hold: Hold, bytes: number): void {
    if (bytes === 0) return;
    if (hold.bytes === 0) hold.begin(this.#holds.push(hold) - 1);
    hold.bytes += bytes;
    this.#used += bytes;
    if (hold.bytes === 0) this.#remove(hold);
    if (bytes < 0 && this.#asking.size > 0) this.#grant();
    else if (bytes > 0 && this.#used > this.maxBytes) this.#watch();
  }

  #remove({ place }: Hold): void {
    const last = this.#holds.pop()!;
    if (last.place === place) return;
    last.place = place;
    this.#holds[place] = last;
  }

  /** Only for Hold. */
  ask(hold: Hold, asking: Asking): boolean {
    if (this.#asking.size === 0 && this.#fits(asking.bytes)) {
      this.change(hold, asking.bytes);
      return true;
    }
    this.#asking.set(hold, asking);
    this.#watch();
    return false;
  }

  /** Only for Hold. */
  forget(hold: Hold): void {
    if (this.#asking.delete(hold)) this.#grant();
  }

  #fits(bytes: number): boolean {
    return this.#used === 0 || (!this.full && this.#used + bytes <= this.maxBytes);
  }

  #grant(): void {
    for (const [hold, { bytes, granted }] of this.#asking) {
      if (!this.#fits(bytes)) return;
      this.#asking.delete(hold);
      this.change(hold, bytes);
      granted();
    }
  }

  get #short(): boolean {
    return this.#asking.size > 0 || this.#used > this.maxBytes;
  }

  #watch(): void {
    if (this.#timer !== undefined) return;
    this.#timer = this.#clock.setTimer(LOOK_MS, () => {
      this.#timer = undefined;
      this.#look();
      if (this.#short) this.#watch();
    });
  }

  #look(): void {
    const nowMs = this.#clock.monotonic();
    const stalled: Hold[] = [];
    for (const hold of this.#holds) if (hold.stalledMs(nowMs) >= STALLED_MS) stalled.push(hold);
    const cost = (hold: Hold): number => hold.bytes * hold.stalledMs(nowMs);
    stalled.sort((a, b) => cost(b) - cost(a));
    for (const hold of stalled) {
      if (!this.#short) return;
      hold.holder.expel();
    }
  }
}

/** What is held for one client. */
export class Hold {
  readonly account: MemoryAccount;
  readonly holder: Holder;
  /** Changed by the account only. */
  bytes = 0;
  /** Likewise: where the account has it, while it holds something. */
  place = 0;
  #moved = -1;
  #movedMs = 0;

  constructor(account: MemoryAccount, holder: Holder) {
    this.account = account;
    this.holder = holder;
  }

  /** Only for the account: from nothing to something. */
  begin(place: number): void {
    this.place = place;
    this.#moved = -1;
  }

  /** Takes what is there already, whether there is room or not. */
  take(bytes: number): void {
    this.account.change(this, bytes);
  }

  give(bytes: number): void {
    this.account.change(this, -bytes);
  }

  /** Takes so much more, if there is room. Else `granted` is called when it has been taken. One question at a time. */
  ask(bytes: number, granted: () => void): boolean {
    return this.account.ask(this, { bytes, granted });
  }

  /** Asks for nothing any more. */
  forget(): void {
    this.account.forget(this);
  }

  /** For how long its peer has not done its part, as seen from one look to the next. */
  stalledMs(nowMs: number): number {
    const moved = this.holder.moved();
    if (moved === undefined || this.#moved < 0 || moved - this.#moved >= this.bytes * LEAST_MOVE) {
      this.#moved = moved ?? -1;
      this.#movedMs = nowMs;
    }
    return nowMs - this.#movedMs;
  }
}
