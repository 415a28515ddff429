// A TCP proxy for fault injection. Faults apply to the whole proxy or, through `onConnection`, to one link.
//
//   client == socket ==> [ ProxyLink ] == socket ==> server
//
// Invariants:
// - Bytes are never reordered within a connection, and only `onRequest` and `onResponse` change them.
// - A closed proxy holds no sockets.
import { once } from 'node:events';
import { type AddressInfo, connect, createServer, type Server, type Socket } from 'node:net';

export interface ProxyTarget {
  readonly host: string;
  readonly port: number;
}

export interface TcpProxyOptions {
  /** The port to listen on. Default: any free port. */
  readonly port?: number;
  /** Keeps one direction open after the other has ended, and turns a socket error into a reset. */
  readonly allowHalfOpen?: boolean;
}

/** The number of delayed bytes per direction above which the proxy stops reading. */
const MAX_HELD_BYTES = 1024 * 1024;

export class TcpProxy {
  /** The target of new connections. */
  target: ProxyTarget;
  readonly links = new Set<ProxyLink>();
  onConnection: (link: ProxyLink) => void = () => {};
  /**
   * Inspects data from a client. If it returns true, the data is forwarded and the connection is dropped
   * before the response.
   */
  disconnectAfter: (bytes: Buffer) => boolean = () => false;
  readonly #server: Server;
  #port = 0;
  #pausesResponses = false;
  #isBlocked = false;

  private constructor(target: ProxyTarget, allowHalfOpen: boolean) {
    this.target = target;
    this.#server = createServer({ allowHalfOpen, noDelay: true }, (client) => this.#accept(client));
  }

  static async start(target: ProxyTarget, options: TcpProxyOptions = {}): Promise<TcpProxy> {
    const proxy = new TcpProxy(target, options.allowHalfOpen ?? false);
    await once(proxy.#server.listen(options.port ?? 0, '127.0.0.1'), 'listening');
    proxy.#port = (proxy.#server.address() as AddressInfo).port;
    return proxy;
  }

  get port(): number {
    return this.#port;
  }

  /** Withholds responses until `resumeResponses` is called. */
  pauseResponses(): void {
    this.#pausesResponses = true;
    for (const link of this.links) link.pauseResponses();
  }

  resumeResponses(): void {
    this.#pausesResponses = false;
    for (const link of this.links) link.resumeResponses();
  }

  /** Drops all connections and rejects new ones until `open` is called. */
  block(): void {
    this.#isBlocked = true;
    this.disconnectAll();
  }

  open(): void {
    this.#isBlocked = false;
  }

  disconnectAll(): void {
    for (const link of this.links) link.disconnect();
  }

  async close(): Promise<void> {
    const closed = new Promise((resolve) => this.#server.close(resolve));
    this.disconnectAll();
    await closed;
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }

  #accept(client: Socket): void {
    if (this.#isBlocked) return void client.destroy();
    const link: ProxyLink = new ProxyLink(client, this.target, () => this.links.delete(link));
    this.links.add(link);
    if (this.#pausesResponses) link.pauseResponses();
    client.on('data', (bytes: Buffer) => {
      if (this.disconnectAfter(bytes)) link.disconnectClient();
    });
    this.onConnection(link);
  }
}

/** A client connection and its upstream connection. */
export class ProxyLink {
  /** The delay for all further bytes. */
  delayMs = 0;
  /** Return the bytes to forward, or undefined to drop them. */
  onRequest = (bytes: Buffer): Buffer | undefined => bytes;
  onResponse = (bytes: Buffer): Buffer | undefined => bytes;
  readonly #client: Socket;
  readonly #server: Socket;
  readonly #timers = new Set<NodeJS.Timeout>();
  readonly #onClosed: () => void;
  #isBlackHole = false;
  #pausesResponses = false;
  #isClosed = false;

  constructor(client: Socket, { host, port }: ProxyTarget, onClosed: () => void) {
    const { allowHalfOpen } = client;
    const server = connect({ host, port, allowHalfOpen, noDelay: true });
    this.#client = client;
    this.#server = server;
    this.#onClosed = onClosed;
    this.#forward(client, server, (bytes) => this.onRequest(bytes));
    this.#forward(server, client, (bytes) => this.onResponse(bytes));
    for (const socket of [client, server]) {
      socket.on('error', () => (allowHalfOpen ? this.reset() : this.disconnectClient()));
      socket.on('close', () => {
        if (client.destroyed && server.destroyed) this.disconnect();
        else if (!allowHalfOpen) this.disconnectClient();
        else for (const each of [client, server]) if (each.writable) each.end();
      });
    }
  }

  /** Runs the action after `ms`, unless the link closes first. */
  after(ms: number, action: () => void): void {
    if (this.#isClosed) return;
    const timer = setTimeout(() => {
      this.#timers.delete(timer);
      action();
    }, ms);
    this.#timers.add(timer);
  }

  /** Closes both sockets. */
  disconnect(): void {
    this.#close('destroy');
  }

  /** Closes both sockets with a TCP reset. */
  reset(): void {
    this.#close('resetAndDestroy');
  }

  /** Closes the client's socket. The server still receives everything that was forwarded. */
  disconnectClient(): void {
    this.#client.destroy();
    this.#server.end();
    // A paused socket would never emit its close event.
    this.resumeResponses();
  }

  halfClose(toClient: boolean): void {
    (toClient ? this.#client : this.#server).end();
  }

  /** Silently stops forwarding in both directions. */
  blackHole(): void {
    this.#isBlackHole = true;
    this.#client.pause();
    this.#server.pause();
  }

  pauseResponses(): void {
    this.#pausesResponses = true;
    this.#server.pause();
  }

  resumeResponses(): void {
    this.#pausesResponses = false;
    this.#server.resume();
  }

  #close(method: 'destroy' | 'resetAndDestroy'): void {
    if (this.#isClosed) return;
    this.#isClosed = true;
    for (const timer of this.#timers) clearTimeout(timer);
    this.#client[method]();
    this.#server[method]();
    this.#onClosed();
  }

  #forward(from: Socket, to: Socket, filter: (bytes: Buffer) => Buffer | undefined): void {
    let held = 0;
    let lastDueMs = 0;
    const actions: (() => void)[] = [];
    /** Schedules an action after all delayed bytes, to preserve the order. */
    const later = (action: () => void): void => {
      lastDueMs = Math.max(lastDueMs, performance.now() + this.delayMs);
      actions.push(action);
      // Timers with different delays can fire in any order.
      this.after(Math.max(0, lastDueMs - performance.now()), () => actions.shift()!());
    };
    const resume = (): void => {
      const isPaused = this.#isBlackHole || (from === this.#server && this.#pausesResponses);
      if (!isPaused && held < MAX_HELD_BYTES) from.resume();
    };
    from.on('data', (received: Buffer) => {
      const bytes = this.#isBlackHole ? undefined : filter(received);
      if (bytes === undefined || to.destroyed) return;
      if (this.delayMs === 0 && held === 0) {
        if (!to.write(bytes)) from.pause();
        return;
      }
      held += bytes.length;
      if (held > MAX_HELD_BYTES) from.pause();
      later(() => {
        held -= bytes.length;
        if (to.writable && to.write(bytes)) resume();
      });
    });
    from.on('end', () => {
      if (!this.#isBlackHole) later(() => to.end());
    });
    to.on('drain', resume);
  }
}
