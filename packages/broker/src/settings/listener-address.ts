// Parses a listener address in the form that `listeners` and `advertised.listeners` use: NAME://host:port.

export interface ListenerAddress {
  /** Empty means all interfaces. */
  readonly host: string;
  readonly port: number;
}

export interface NamedAddress extends ListenerAddress {
  /** In upper case, because Kafka compares listener names that way. */
  readonly name: string;
}

const LISTENER = /^([A-Za-z0-9_.-]+):\/\/(?:\[([^\]]*)\]|([^:/]*)):(\d{1,5})$/;

/** Returns undefined if `text` is not a valid listener address. */
export function parseListener(text: string): NamedAddress | undefined {
  const match = LISTENER.exec(text);
  const port = Number(match?.[4]);
  return match === null || port > 65_535
    ? undefined
    : { name: (match[1] as string).toUpperCase(), host: match[2] ?? match[3] ?? '', port };
}
