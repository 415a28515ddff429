// Detects the terminal's capabilities.
//
//   color   on a terminal only; NO_COLOR and --no-color disable it, FORCE_COLOR enables it
//   width   the terminal's width, or 100 if unknown; unlimited for a pipe or file

import { styleText } from 'node:util';

/** Used if the terminal does not report its width. */
export const DEFAULT_WIDTH = 100;

export type Look = 'bold' | 'dim' | 'red' | 'green' | 'yellow' | 'cyan' | 'magenta' | 'blue';

export interface Terminal {
  /** True if stdout is a terminal. */
  readonly interactive: boolean;
  /** True if stderr is a terminal. Progress lines and prompts go there. */
  readonly errorInteractive: boolean;
  /** True if both stdin and stderr are terminals, so that the user can respond to a prompt. */
  readonly canAsk: boolean;
  /** Width in columns. Undefined means unlimited. */
  readonly width: number | undefined;
  readonly colour: boolean;
  /** Applies the style if color is enabled. Otherwise returns the text unchanged. */
  style(look: Look | readonly Look[], text: string): string;
}

export interface TerminalSource {
  readonly stdout: { readonly isTTY?: boolean; readonly columns?: number };
  readonly stderr: { readonly isTTY?: boolean };
  readonly stdin: { readonly isTTY?: boolean };
  readonly environment: Readonly<Record<string, string | undefined>>;
}

export function terminalOf(source: TerminalSource, wantsColour: boolean): Terminal {
  const interactive = source.stdout.isTTY === true;
  const { NO_COLOR: none, FORCE_COLOR: force, TERM: term } = source.environment;
  const forced = force !== undefined && force !== '' && force !== '0';
  const refused = !wantsColour || (none !== undefined && none !== '') || force === '0' || term === 'dumb';
  const colour = !refused && (interactive || forced);
  return {
    interactive,
    errorInteractive: source.stderr.isTTY === true,
    canAsk: source.stdin.isTTY === true && source.stderr.isTTY === true,
    width: interactive ? (source.stdout.columns ?? DEFAULT_WIDTH) : undefined,
    colour,
    style: (look, text) => (colour ? styleText(look, text, { validateStream: false }) : text),
  };
}
