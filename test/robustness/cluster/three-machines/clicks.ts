// Sends clicks to the collector of each machine, and reports the accepted ones as stored records.
//
// Invariant: a writer sends one click at a time, so its clicks must be stored in order. A click that fails
// may still be stored later, so a new writer replaces its writer.
import { stimulusDelay } from '../../../harness/stimulus-delay.ts';
import type { Host } from '../../../operations/procedures/fixture/host.ts';
import { SECURITY } from '../../../operations/procedures/fixture/site.ts';
import type { Report } from '../history/report.ts';
import { TOPICS } from '../load/load.ts';

/** The clicks go to a topic of the load, so that all of its readers check them. */
const PROJECT = `connectors:
  collect: { connector.class: http, topic: ${TOPICS[0]}, key.field: visitor }
`;
const INTERVAL_MS = 100;
const TIMEOUT_MS = 5000;

export class Clicks {
  readonly #stop = new AbortController();
  readonly #onReport: (report: Report) => void;
  #done: Promise<unknown> = Promise.resolve();

  constructor(onReport: (report: Report) => void) {
    this.#onReport = onReport;
  }

  /** Creates the collector, and starts a writer `clicks-HOST` for each host. */
  async start(hosts: readonly Host[]): Promise<void> {
    hosts[0]!.write('/root/moldau.yaml', PROJECT);
    await hosts[0]!.sh(`MOLDAU_CONFIG=${SECURITY}/profiles.json moldau apply -f /root/moldau.yaml --wait 4m`);
    this.#done = Promise.all(hosts.map(({ name }) => this.#send(name)));
  }

  async stop(): Promise<void> {
    this.#stop.abort();
    await this.#done;
  }

  async #send(host: string): Promise<void> {
    let record = { writer: `clicks-${host}.0`, number: 0 };
    for (let failures = 0; !this.#stop.signal.aborted; await stimulusDelay(INTERVAL_MS)) {
      const { writer, number } = record;
      const response = await fetch(`http://${host}:9070/collect`, {
        method: 'POST',
        body: JSON.stringify({ visitor: `${writer}/${number}`, page: '/' }),
        signal: AbortSignal.timeout(TIMEOUT_MS),
      }).catch(() => undefined);
      await response?.body?.cancel();
      if (response?.status === 204) {
        // The response names neither the partition nor the offset.
        this.#onReport({ kind: 'stored', time: Date.now(), topicPartition: '', offset: undefined, record });
        record = { writer, number: number + 1 };
      } else record = { writer: `clicks-${host}.${++failures}`, number: 0 };
    }
  }
}
