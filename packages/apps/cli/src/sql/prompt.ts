// The prompt of `moldau sql`. A statement can span lines, and ends with a semicolon.
//
// Invariant: the terminal stays in raw mode while a query runs. Ctrl-C is therefore a key and not a signal.
// It cancels the query and everything that was typed ahead, but not the prompt.

import { on } from 'node:events';
import { createInterface, type Interface } from 'node:readline/promises';
import type { CommandContext } from '../command/client-command.ts';
import { EXIT, type ExitCode } from '../command/exit-code.ts';
import { NameCompleter } from './name-completer.ts';
import { MAX_HISTORY_LINES, PromptHistory } from './prompt-history.ts';
import type { QuerySession } from './query-session.ts';
import { splitStatements } from './statements.ts';

const HELP = `End a statement with a semicolon. Tab completes names, Ctrl-C cancels, and Ctrl-D exits.
Try: show tables;   describe TOPIC;   from TOPIC limit 10;   from latest(TOPIC);
`;
const EXIT_COMMAND = /^\s*(?:\.?exit|\.?quit|\\q)[\s;]*$/i;
const HELP_COMMAND = /^\s*(?:\.?help|\\?\?)[\s;]*$/i;

export async function runPrompt(context: CommandContext, session: QuerySession): Promise<ExitCode> {
  process.stderr.write(HELP);
  await new Prompt(session, context.signal).run();
  return context.signal.aborted ? EXIT.interrupted : EXIT.ok;
}

class Prompt {
  readonly #session: QuerySession;
  readonly #signal: AbortSignal;
  readonly #completer: NameCompleter;
  readonly #history = new PromptHistory();
  readonly #editor: Interface;
  /** readline's own list, to which it adds each line. The prompt replaces those lines with the statement. */
  #editorHistory: string[] = [];
  /** The previous lines of an unfinished statement. */
  #unfinished = '';
  #isClosed = false;

  constructor(session: QuerySession, signal: AbortSignal) {
    this.#session = session;
    this.#signal = signal;
    this.#completer = new NameCompleter(session);
    this.#editor = createInterface({
      input: process.stdin,
      output: process.stderr,
      signal,
      history: [...this.#history.lines],
      historySize: MAX_HISTORY_LINES,
      completer: (before) =>
        this.#completer.complete(this.#unfinished + before, this.#editor.line.slice(before.length)),
    });
    this.#editor.on('history', (lines) => (this.#editorHistory = lines));
    this.#editor.on('SIGCONT', () => this.#showPrompt());
    this.#editor.on('close', () => {
      this.#isClosed = true;
      this.#completer.cancelLookups();
    });
  }

  async run(): Promise<void> {
    let cancellation = new AbortController();
    this.#editor.on('SIGINT', () => cancellation.abort());
    while (!this.#isClosed) {
      cancellation = new AbortController();
      try {
        await this.#readLines(AbortSignal.any([this.#signal, cancellation.signal]));
      } catch (error) {
        if (!cancellation.signal.aborted || this.#isClosed) {
          this.#editor.close();
          throw error;
        }
        this.#discardInput();
      }
    }
  }

  async #readLines(signal: AbortSignal): Promise<void> {
    const lines = on(this.#editor, 'line', { signal, close: ['close'] }) as AsyncIterable<[string]>;
    this.#showPrompt();
    for await (const [line] of lines) {
      if (this.#unfinished === '' && EXIT_COMMAND.test(line)) return this.#editor.close();
      if (this.#unfinished === '' && HELP_COMMAND.test(line)) process.stderr.write(HELP);
      else await this.#runStatements(line, signal);
      this.#showPrompt();
    }
    // Start the shell's prompt on a new line.
    process.stderr.write('\n');
  }

  async #runStatements(line: string, signal: AbortSignal): Promise<void> {
    const { statements, rest } = splitStatements(`${this.#unfinished}${line}\n`);
    this.#unfinished = rest;
    for (const statement of statements) {
      this.#history.add(statement);
      this.#editorHistory.splice(0, Infinity, ...this.#history.lines);
      this.#completer.endStatement(statement);
      // If the lines were pasted, a prompt has been drawn after them.
      process.stderr.write('\r\u001b[2K');
      await this.#session.print(statement, signal);
      signal.throwIfAborted();
    }
  }

  #discardInput(): void {
    this.#unfinished = '';
    this.#completer.cancelLookups();
    this.#editor.write(null, { ctrl: true, name: 'e' });
    process.stderr.write('^C');
    // Nothing listens for lines now, so this only ends the line and keeps it in the history.
    this.#editor.write(null, { name: 'return' });
  }

  #showPrompt(): void {
    if (this.#isClosed) return;
    this.#editor.setPrompt(this.#unfinished === '' ? 'sql> ' : '...> ');
    this.#editor.prompt(true);
  }
}
