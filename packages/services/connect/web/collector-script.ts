// The script that the collector serves to web pages. `npm run gen` minifies it into a constant, so that every
// package and bundle of the collector contains it.
//
//     page views, track() ──> queue ──> POST ──> a response removes the batch, and a failure retries it
//                             ^   │
//             the next page   │   v   the visitor leaves the page
//                          localStorage
//
// Several tabs use one localStorage. If they all sent from a common queue, they would repeat each other's
// events. So the queue is in memory, and is in the storage only between two pages.
//
// Invariants:
// - An event stays in the queue until the collector has responded to it, or the visitor withdraws consent.
//   One that was on its way to a working collector when the visitor left is kept for only RESEND_MS.
// - Without consent, the script stores nothing and sends nothing.

interface Track {
  /** Returns false if the event is dropped, because consent is missing or the queue is full. */
  (type: string, fields?: Record<string, unknown>): boolean;
  consent(isGiven: boolean): void;
}

/** Where the visitor came from. All events of a tab have it, so that a purchase names its campaign. */
type Arrival = Readonly<Record<'referrer' | 'source' | 'campaign', string | undefined>>;

/** An event between two pages, and the time after which it is dropped, or 0. */
type SavedEvent = readonly [event: string, dropAtMs: number];

declare global {
  interface Window {
    track?: Track;
  }
  interface Document {
    readonly prerendering?: boolean;
  }
}

const MAX_QUEUED_EVENTS = 1000;
const MAX_BATCH_EVENTS = 50;
/** A browser allows 64 KiB in the requests that outlive their page, and a character has up to three bytes. */
const MAX_KEEPALIVE_CHARS = 20_000;
const REQUEST_TIMEOUT_MS = 60_000;
const FIRST_RETRY_MS = 1000;
const MAX_RETRY_MS = 30_000;
/** The collector recognizes a repeated event only for a while. The first copy has nearly always arrived. */
const RESEND_MS = 3_600_000;
/** The limits of the starter's schema. */
const MAX_URL_CHARS = 2000;
const MAX_UTM_CHARS = 200;
const VISITOR_KEY = 'moldau.visitor';
const QUEUE_KEY = 'moldau.queue';
const ARRIVAL_KEY = 'moldau.arrival';

const tag = document.currentScript as HTMLScriptElement;
/** A router can remove the campaign from the URL before the visitor consents. */
const landing = readArrival();
/** The fields that all events of this page have. Undefined without consent. */
let common: object | undefined;
/** Each event is JSON, so a later change of the caller's object cannot affect it. */
let queue: string[] = [];
/** The events that await a response. */
let sending: string[] = [];
let batchEvents = MAX_BATCH_EVENTS;
/** Is 0 unless the last request has failed. */
let retryMs = 0;
let retryTimer: number | undefined;
let viewedPage: string | undefined;
let hasLeft = false;

// A page can have the tag twice, for example through a tag manager.
if (!window.track?.consent) start();

function start(): void {
  window.track = Object.assign(track, { consent });
  for (const name of ['pushState', 'replaceState'] as const) {
    const original = history[name].bind(history);
    history[name] = (...args) => {
      original(...args);
      viewPage();
    };
  }
  addEventListener('popstate', viewPage);
  document.addEventListener('prerenderingchange', viewPage);
  addEventListener('online', flush);
  addEventListener('pagehide', leave);
  // The Back button can restore a page without running its scripts again.
  addEventListener('pageshow', ({ persisted }) => persisted && enter());
  if (!tag.hasAttribute('data-wait-for-consent')) consent(true);
}

function consent(isGiven: boolean): void {
  if (!isGiven) {
    common = undefined;
    queue = [];
    for (const key of [VISITOR_KEY, QUEUE_KEY]) update('localStorage', key, () => undefined);
    update('sessionStorage', ARRIVAL_KEY, () => undefined);
  } else if (!common) {
    // Only a new campaign replaces the arrival. A payment provider that sends the visitor back must not.
    const arrival = update<Arrival>('sessionStorage', ARRIVAL_KEY, (stored = landing) =>
      (landing.source ?? landing.campaign) ? landing : stored,
    )!;
    common = {
      visitor: update<string>('localStorage', VISITOR_KEY, (stored) => stored ?? randomId()),
      ...arrival,
      source:
        arrival.source ??
        arrival.referrer
          ?.split('/')[2]
          ?.replace(/^www\./, '')
          .slice(0, MAX_UTM_CHARS),
    };
    enter();
  }
}

function enter(): void {
  hasLeft = false;
  viewedPage = undefined;
  if (!common) return;
  update<SavedEvent[]>('localStorage', QUEUE_KEY, (saved = []) => {
    const due = saved.filter(([, dropAtMs]) => !dropAtMs || Date.now() < dropAtMs);
    return void (queue = [...due.map(([event]) => event), ...queue]);
  });
  queueMicrotask(flush);
  viewPage();
}

/** The page will not see another response, so the next page sends its events again. */
function leave(): void {
  hasLeft = true;
  if (queue.length === 0) return;
  const isWorking = retryMs === 0 && navigator.onLine;
  const last = queue.filter((event) => isWorking && !sending.includes(event)).slice(0, batchEvents);
  // There may be no next page.
  if (last.length > 0) void post(last);
  const sent = isWorking ? [...sending, ...last] : [];
  const events = queue.map((event): SavedEvent => [event, sent.includes(event) ? Date.now() + RESEND_MS : 0]);
  update<SavedEvent[]>('localStorage', QUEUE_KEY, (saved = []) =>
    [...saved, ...events].slice(0, MAX_QUEUED_EVENTS),
  );
  queue = [];
}

function viewPage(): void {
  const page = currentPage();
  if (!common || page === viewedPage || document.prerendering) return;
  viewedPage = page;
  track('pageview');
}

function track(type: string, fields: Record<string, unknown> = {}): boolean {
  if (typeof type !== 'string') throw new TypeError('track() needs a name, as in track("purchase", {})');
  if (!common || queue.length >= MAX_QUEUED_EVENTS) return false;
  const event = { ...common, page: currentPage(), ...fields, id: randomId(), type, time: Date.now() };
  // 5 * 19.99 is 99.94999999999999, which is no amount of money.
  const cents = typeof fields.revenue === 'number' && { revenue: Math.round(fields.revenue * 100) / 100 };
  queue.push(JSON.stringify({ ...event, ...cents }));
  if (hasLeft) leave();
  // Without a delay, the response usually arrives before a link has replaced the page.
  else if (retryMs === 0) queueMicrotask(flush);
  return true;
}

/** Sends one batch at a time, which keeps the events in order. */
function flush(): void {
  if (sending.length > 0 || queue.length === 0) return;
  clearTimeout(retryTimer);
  const batch = (sending = queue.slice(0, batchEvents));
  void post(batch).then((status) => {
    sending = [];
    if (status === 413 && batch.length > 1) batchEvents = batch.length >> 1;
    // A rejected event would be rejected again.
    else if ([200, 204, 400, 413].includes(status)) queue = queue.filter((event) => !batch.includes(event));
    else {
      // A smaller batch can fit into what remains of this client's allowance.
      if (status === 429) batchEvents = (batch.length + 1) >> 1;
      retryMs = Math.min(2 * retryMs || FIRST_RETRY_MS, MAX_RETRY_MS);
      // The jitter keeps all visitors from returning at once after a restart.
      retryTimer = setTimeout(flush, (retryMs * (1 + Math.random())) / 2);
      return;
    }
    retryMs = 0;
    flush();
  });
}

/** Resolves to the status, or to 0 without a response. */
function post(batch: readonly string[]): Promise<number> {
  const body = `[${batch.join()}]`;
  // The collector compares `sentAt` with its own clock, and corrects each event's time.
  return fetch(`${tag.src.split('?')[0]}?sentAt=${Date.now()}`, {
    method: 'POST',
    body,
    keepalive: body.length < MAX_KEEPALIVE_CHARS,
    signal: AbortSignal.timeout?.(REQUEST_TIMEOUT_MS),
  }).then(
    (response) => {
      // The page's developer must learn why an event is rejected.
      if (response.status === 400) response.text().then(console.warn, () => {});
      return response.status;
    },
    () => 0,
  );
}

/** The query is omitted, because it can have personal data. `#/cart` is the page of a hash router. */
function currentPage(): string {
  const path = /^#!?(\/[^?]*)/.exec(location.hash)?.[1] ?? location.pathname;
  try {
    return cut(decodeURI(path), MAX_URL_CHARS);
  } catch {
    return cut(path, MAX_URL_CHARS);
  }
}

/** Counts code points, as JSON Schema does, and so splits no character. */
function cut(text: string, maxChars: number): string {
  return Array.from(text).slice(0, maxChars).join('');
}

function readArrival(): Arrival {
  const query = new URLSearchParams(location.search);
  const readUtm = (name: string): string | undefined =>
    cut(query.get(`utm_${name}`) ?? '', MAX_UTM_CHARS) || undefined;
  const from = document.referrer.split('?')[0]!.slice(0, MAX_URL_CHARS);
  const referrer = from && !from.startsWith(`${location.origin}/`) ? from : undefined;
  return { referrer, source: readUtm('source'), campaign: readUtm('campaign') };
}

/** Replaces a stored value, and returns the new one. Undefined stands for no value. */
function update<T>(
  storage: 'localStorage' | 'sessionStorage',
  key: string,
  change: (stored?: T) => T | undefined,
): T | undefined {
  try {
    const value = change((JSON.parse(window[storage].getItem(key)!) as T | null) ?? undefined);
    if (value === undefined) window[storage].removeItem(key);
    else window[storage].setItem(key, JSON.stringify(value));
    return value;
  } catch {
    // The browser blocks the storage, so the value lasts for one page.
    return change();
  }
}

/** `crypto.randomUUID()` needs HTTPS. */
function randomId(): string {
  return Array.from(crypto.getRandomValues(new Uint32Array(3)), (part) => part.toString(36)).join('');
}
