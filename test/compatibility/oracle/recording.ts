// A file with the answers that another implementation, the peer, gave to our inputs. A test compares Moldau
// with these answers, and needs no installation of the peer.
//
//   Apache Kafka 4.4.0                 the peer and its version
//   == create: a topic 3f2a9c01d4      the start of an input, and a digest of all of it
//   errorCode = "NONE"                 the answer, in any number of lines
//
// Invariants:
// - An answer is returned only for exactly its input, and only while the recorded version is the pinned one.
//   Any other lookup throws an error that names the command to record again.
// - The same answers give the same file.
import assert from 'node:assert/strict';
import { hash } from 'node:crypto';
import { readFileSync, writeFileSync } from 'node:fs';

const SEPARATOR = '\n== ';
const SHOWN_INPUT_CHARS = 80;
const DIGEST_CHARS = 10;

/** Returns the peer's answer to each input. */
export type Ask = (inputs: readonly string[]) => Promise<string[]>;

interface RecordingOptions {
  readonly file: URL;
  readonly peer: string;
  /** The file that pins the peer's version, and a pattern whose first group is that version. */
  readonly pin: readonly [file: URL, pattern: RegExp];
  /** The command that writes the file. */
  readonly command: string;
}

export class Recording {
  readonly #options: RecordingOptions;
  #answers: ReadonlyMap<string, string> | undefined;

  constructor(options: RecordingOptions) {
    this.#options = options;
  }

  /** @throws if the input has no answer, or if another version of the peer is pinned */
  answer(input: string): string {
    this.#answers ??= this.#read();
    const heading = toHeading(input);
    return this.#answers.get(heading) ?? this.#fail(`No answer is recorded for "${heading}".`);
  }

  /** Stands in for the peer. */
  readonly replay: Ask = async (inputs) => inputs.map((input) => this.answer(input));

  /** Runs a comparison with the peer. Replaces the file if the comparison has passed. */
  async record(peer: Ask, compare: (ask: Ask) => Promise<unknown>): Promise<void> {
    const entries: [string, string][] = [];
    await compare(async (inputs) => {
      const answers = await peer(inputs);
      assert.equal(answers.length, inputs.length);
      for (const [index, input] of inputs.entries()) entries.push([input, answers[index]!]);
      return answers;
    });
    this.write(entries);
  }

  /** Replaces the file. An input may repeat, but only with the same answer. */
  write(entries: Iterable<readonly [input: string, answer: string]>): void {
    const answers = new Map<string, string>();
    for (const [input, answer] of entries) {
      const heading = toHeading(input);
      assert.equal(answers.get(heading) ?? answer, answer, `"${heading}" has two answers`);
      answers.set(heading, answer);
    }
    const sections = Array.from(answers, ([heading, answer]) => `${heading}\n${answer}`);
    writeFileSync(this.#options.file, `${[this.#pinnedPeer(), ...sections].join(SEPARATOR)}\n`);
    this.#answers = this.#read();
    assert.deepEqual(this.#answers, answers, 'an answer contains the separator');
  }

  #read(): Map<string, string> {
    const [peer, ...sections] = readFileSync(this.#options.file, 'utf8').slice(0, -1).split(SEPARATOR);
    const pinned = this.#pinnedPeer();
    if (peer !== pinned) this.#fail(`The answers are those of ${peer}, but ${pinned} is pinned.`);
    return new Map(
      sections.map((section) => {
        const end = section.indexOf('\n');
        return [section.slice(0, end), section.slice(end + 1)];
      }),
    );
  }

  #pinnedPeer(): string {
    const { peer, pin } = this.#options;
    const [file, pattern] = pin;
    const version = pattern.exec(readFileSync(file, 'utf8'))?.[1];
    assert.ok(version !== undefined, `${file.href} has no version that matches ${pattern}`);
    return `${peer} ${version}`;
  }

  #fail(problem: string): never {
    throw new Error(`${problem} Run \`${this.#options.command}\`, and commit the recording.`);
  }
}

function toHeading(input: string): string {
  const start = input.replaceAll(/\s+/g, ' ').slice(0, SHOWN_INPUT_CHARS).toWellFormed();
  return `${start} ${hash('sha256', input).slice(0, DIGEST_CHARS)}`;
}
