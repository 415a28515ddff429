// An HTTP server with scripted responses, for S3 failures that are hard to provoke on a real server.
import { createServer, type IncomingHttpHeaders, type ServerResponse } from 'node:http';
import type { AddressInfo } from 'node:net';

export interface ReceivedRequest {
  readonly method: string;
  readonly url: string;
  readonly headers: IncomingHttpHeaders;
  readonly body: Buffer;
}

/** A scripted response. Undefined sends nothing and keeps the connection open. */
export type ScriptedResponse =
  | { readonly status: number; readonly headers?: Record<string, string>; readonly body?: string | Buffer }
  | ((response: ServerResponse) => void)
  | undefined;

export class ScriptedS3 {
  readonly requests: ReceivedRequest[] = [];
  connections = 0;
  /** Produces the response to each request. `index` starts at 0. */
  respond: (request: ReceivedRequest, index: number) => ScriptedResponse = () => ({ status: 200 });
  readonly #server = createServer((request, response) => {
    const chunks: Buffer[] = [];
    request.on('data', (chunk: Buffer) => chunks.push(chunk));
    request.on('end', () => {
      const { method = '', url = '', headers } = request;
      const received = { method, url, headers, body: Buffer.concat(chunks) };
      const scripted = this.respond(received, this.requests.push(received) - 1);
      if (typeof scripted === 'function') scripted(response);
      else if (scripted !== undefined)
        response.writeHead(scripted.status, scripted.headers).end(scripted.body);
    });
  });

  static async start(): Promise<ScriptedS3> {
    const store = new ScriptedS3();
    store.#server.on('connection', () => (store.connections += 1));
    await new Promise<void>((resolve) => {
      store.#server.listen(0, '127.0.0.1', resolve);
    });
    return store;
  }

  get endpoint(): string {
    return `http://127.0.0.1:${(this.#server.address() as AddressInfo).port}`;
  }

  async stop(): Promise<void> {
    this.#server.closeAllConnections();
    await new Promise((resolve) => {
      this.#server.close(resolve);
    });
  }
}

/** Builds an S3 error response. */
export function s3Error(
  status: number,
  code: string,
  { details = '', headers = {} }: { details?: string; headers?: Record<string, string> } = {},
): ScriptedResponse {
  const body = `<?xml version="1.0" encoding="UTF-8"?>\n<Error><Code>${code}</Code><Message>It says ${code}</Message>${details}</Error>`;
  return { status, headers: { 'content-type': 'application/xml', ...headers }, body };
}
