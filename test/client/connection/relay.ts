// A TCP relay with a stable address and a changeable target, like a DNS name or a load balancer.
import { createServer, connect as dial, type AddressInfo, type Server, type Socket } from 'node:net';

export class Relay {
  readonly #server: Server;
  readonly #sockets = new Set<Socket>();
  #target: string;

  private constructor(server: Server, target: string) {
    this.#server = server;
    this.#target = target;
  }

  /** @param target `host:port` */
  static async open(target: string): Promise<Relay> {
    const server = createServer();
    const relay = new Relay(server, target);
    server.on('connection', (socket) => relay.#forward(socket));
    await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve));
    return relay;
  }

  get address(): string {
    return `127.0.0.1:${(this.#server.address() as AddressInfo).port}`;
  }

  /** Sets the target for new connections. */
  setTarget(target: string): void {
    this.#target = target;
  }

  async [Symbol.asyncDispose](): Promise<void> {
    for (const socket of this.#sockets) socket.destroy();
    await new Promise((resolve) => this.#server.close(resolve));
  }

  #forward(clientSide: Socket): void {
    const colon = this.#target.lastIndexOf(':');
    const serverSide = dial(Number(this.#target.slice(colon + 1)), this.#target.slice(0, colon));
    for (const [source, destination] of [
      [clientSide, serverSide],
      [serverSide, clientSide],
    ] as const) {
      this.#sockets.add(source);
      source.on('error', () => destination.destroy());
      source.on('close', () => {
        this.#sockets.delete(source);
        destination.destroy();
      });
      source.pipe(destination);
    }
  }
}
