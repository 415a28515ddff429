// A TCP proxy for fault injection. It can drop connections, delay responses and reject new connections.
import { type AddressInfo, connect, createServer, type Server, type Socket } from 'node:net';

interface Pair {
  readonly client: Socket;
  readonly server: Socket;
}

export class TcpProxy {
  readonly #server: Server;
  readonly #pairs = new Set<Pair>();
  #paused = false;
  #rejecting = false;
  /**
   * Inspects data from a client. If it returns true, the data is forwarded and the connection is dropped
   * before the response.
   */
  disconnectAfter: (bytes: Buffer) => boolean = () => false;

  static async start(host: string, port: number): Promise<TcpProxy> {
    const server = createServer();
    const proxy = new TcpProxy(server);
    server.on('connection', (client) => proxy.#link(client, connect(port, host)));
    await new Promise<void>((resolve) => {
      server.listen(0, '127.0.0.1', resolve);
    });
    return proxy;
  }

  private constructor(server: Server) {
    this.#server = server;
  }

  get port(): number {
    return (this.#server.address() as AddressInfo).port;
  }

  /** Withholds responses until `resumeResponses` is called. */
  pauseResponses(): void {
    this.#paused = true;
    for (const { server } of this.#pairs) server.pause();
  }

  resumeResponses(): void {
    this.#paused = false;
    for (const { server } of this.#pairs) server.resume();
  }

  /** Drops all connections and rejects new ones until `open` is called. */
  block(): void {
    this.#rejecting = true;
    this.disconnectAll();
  }

  open(): void {
    this.#rejecting = false;
  }

  disconnectAll(): void {
    for (const { client, server } of this.#pairs) {
      client.destroy();
      server.destroy();
    }
  }

  async close(): Promise<void> {
    this.disconnectAll();
    await new Promise((resolve) => {
      this.#server.close(resolve);
    });
  }

  #link(client: Socket, server: Socket): void {
    if (this.#rejecting) {
      client.destroy();
      server.destroy();
      return;
    }
    const pair = { client, server };
    this.#pairs.add(pair);
    if (this.#paused) server.pause();
    client.on('data', (bytes: Buffer) => {
      const last = this.disconnectAfter(bytes);
      server.write(bytes);
      // The server receives the whole request, but its response is lost.
      if (last) {
        client.destroy();
        server.end();
      }
    });
    server.on('data', (bytes: Buffer) => client.write(bytes));
    const end = (): void => {
      client.destroy();
      server.end();
      // A paused socket would never emit its close event.
      server.resume();
      this.#pairs.delete(pair);
    };
    for (const socket of [client, server]) socket.on('error', end).on('close', end);
  }
}
