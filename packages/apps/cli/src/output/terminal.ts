// Detects the terminal's capabilities.
//
//   color   on a terminal only; NO_COLOR and --no-color disable it, FORCE_COLOR enables it
//   width   the terminal's width, or 100 if unknown; unlimited for a pipe or file

import { styleText } from 'node:util';

/** The width to assume if the terminal does not report one. */
export const DEFAULT_WIDTH = 100;

export type TextStyle = 'bold' | 'dim' | 'red' | 'green' | 'yellow' | 'cyan' | 'magenta' | 'blue';

export interface Terminal {
  /** True if stdout is a terminal. */
  readonly interactive: boolean;
  /** True if stderr is a terminal. Progress lines and prompts go there. */
  readonly errorInteractive: boolean;
  /** True if both stdin and stderr are terminals, so that the user can respond to a prompt. */
  readonly canPrompt: boolean;
  /** Width in columns. Undefined means unlimited. */
  readonly width: number | undefined;
  readonly color: boolean;
  /** Applies the style if color is enabled. Otherwise returns the text unchanged. */
  style(style: TextStyle | readonly TextStyle[], text: string): string;
}

export interface TerminalSource {
  readonly stdout: { readonly isTTY?: boolean; readonly columns?: number };
  readonly stderr: { readonly isTTY?: boolean };
  readonly stdin: { readonly isTTY?: boolean };
  readonly environment: Readonly<Record<string, string | undefined>>;
}

export function detectTerminal(source: TerminalSource, colorAllowed: boolean): Terminal {
  const interactive = source.stdout.isTTY === true;
  const { NO_COLOR: noColor, FORCE_COLOR: force, TERM: term } = source.environment;
  const forced = force !== undefined && force !== '' && force !== '0';
  const disabled =
    !colorAllowed || (noColor !== undefined && noColor !== '') || force === '0' || term === 'dumb';
  const color = !disabled && (interactive || forced);
  return {
    interactive,
    errorInteractive: source.stderr.isTTY === true,
    canPrompt: source.stdin.isTTY === true && source.stderr.isTTY === true,
    width: interactive ? (source.stdout.columns ?? DEFAULT_WIDTH) : undefined,
    color,
    style: (style, text) => (color ? styleText(style, text, { validateStream: false }) : text),
  };
}
