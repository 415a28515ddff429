// An HTTP proxy in front of the real object store that can change responses or reject all requests.
import { once } from 'node:events';
import { createServer, request, type Server } from 'node:http';
import type { AddressInfo } from 'node:net';
import { buffer } from 'node:stream/consumers';

export class StoreProxy implements Disposable {
  /** Changes the body of each successful GET of a log object. */
  tamper: ((body: Buffer) => Buffer) | undefined;
  /** Requests with these methods fail with 503. */
  rejectedMethods: readonly string[] = [];
  readonly #server: Server;

  static async start(storePort: number): Promise<StoreProxy> {
    const proxy = new StoreProxy(storePort);
    await once(proxy.#server.listen(0, '127.0.0.1'), 'listening');
    return proxy;
  }

  private constructor(port: number) {
    this.#server = createServer((incoming, outgoing) => {
      const { url: path = '', method = '', headers } = incoming;
      if (this.rejectedMethods.includes(method)) {
        incoming.resume();
        outgoing.writeHead(503).end('<Error><Code>ServiceUnavailable</Code></Error>');
        return;
      }
      const upstream = request({ host: '127.0.0.1', port, path, method, headers }, (response) => {
        const status = response.statusCode!;
        const isLogRead = method === 'GET' && path.includes('/log/') && status < 300;
        if (!isLogRead) {
          response.pipe(outgoing.writeHead(status, response.headers));
          return;
        }
        buffer(response).then(
          (stored) => {
            const body = this.tamper?.(stored) ?? stored;
            outgoing.writeHead(status, { ...response.headers, 'content-length': body.length }).end(body);
          },
          () => outgoing.destroy(),
        );
      });
      incoming.pipe(upstream.on('error', () => outgoing.destroy()));
    });
  }

  get endpoint(): string {
    return `http://127.0.0.1:${(this.#server.address() as AddressInfo).port}`;
  }

  [Symbol.dispose](): void {
    this.#server.close();
    this.#server.closeAllConnections();
  }
}
