// Parses server-sent events for tests.
import assert from 'node:assert/strict';

interface ServerEvent {
  readonly event: string;
  readonly id: string | undefined;
  readonly data: unknown;
}

/** Yields the events of a response. Leaving the loop cancels the response. */
export async function* readEvents(response: Response): AsyncGenerator<ServerEvent, void> {
  if (response.status !== 200) assert.fail(`status ${response.status}: ${await response.text()}`);
  let rest = '';
  for await (const chunk of response.body!) {
    const blocks = (rest + Buffer.from(chunk as Uint8Array).toString()).split('\n\n');
    rest = blocks.pop()!;
    for (const block of blocks) {
      const [, event, id, data] = /^event: (\w+)\n(?:id: ([^\n]*)\n)?data: ([^\n]*)$/.exec(block)!;
      yield { event: event!, id, data: JSON.parse(data!) };
    }
  }
}
