// A TCP proxy that breaks the connection at a chosen request, for fault injection against a real server.

import { TcpProxy } from '@moldau/runtime/test-support';

export interface DisconnectingProxy {
  readonly port: number;
  /**
   * Runs a scenario twice for each request that it sends after calling `arm`. One run loses the request, and
   * the other loses its response. The last run has no fault.
   *
   * @param scenario receives a unique `name` that consists of letters, digits and `_`
   * @returns the number of requests
   */
  atEveryStep(scenario: (arm: () => void, name: string) => Promise<void>): Promise<number>;
  close(): void;
}

/** Starts the proxy. All bytes that the client sends before the server responds count as one request. */
export async function startDisconnectingProxy(targetPort: number): Promise<DisconnectingProxy> {
  let fault: { remaining: number; loses: 'request' | 'response' } | undefined;
  const proxy = await TcpProxy.start({ host: '127.0.0.1', port: targetPort });
  proxy.onConnection = (link) => {
    let inRequest = false;
    link.onRequest = (bytes) => {
      const startsRequest = !inRequest;
      inRequest = true;
      if (!startsRequest || fault === undefined || fault.remaining-- !== 0) return bytes;
      if (fault.loses === 'request') link.disconnect();
      else
        link.onResponse = () => {
          link.disconnect();
          return undefined;
        };
      fault = undefined;
      return bytes;
    };
    link.onResponse = (bytes) => {
      inRequest = false;
      return bytes;
    };
  };
  return {
    port: proxy.port,
    async atEveryStep(scenario) {
      for (let step = 0; ; step++) {
        for (const loses of ['request', 'response'] as const) {
          await scenario(() => (fault = { remaining: step, loses }), `${step}_${loses}`);
          if (fault === undefined) continue;
          fault = undefined;
          return step;
        }
      }
    },
    close: () => void proxy.close(),
  };
}
